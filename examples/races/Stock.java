import java.io.*;
import java.net.*;

/** The service of stock.go, with a thread for each connection. */
public class Stock {
    static String bug;
    static final Object stock = new Object();
    static final boolean[] isSold = new boolean[1 << 16];
    static final Object[] accounts = {new Object(), new Object()};
    static final int[] balances = new int[2];

    static boolean reserve(int item) {
        if (bug.equals("unlocked")) {
            if (isSold[item]) return false;
            return isSold[item] = true;
        }
        if (bug.equals("two-halves") || bug.equals("logged")) {
            synchronized (stock) {
                if (isSold[item]) return false;
            }
            if (bug.equals("logged")) System.out.println("the item is in stock");
            synchronized (stock) {
                return isSold[item] = true;
            }
        }
        synchronized (stock) {
            if (isSold[item]) return false;
            return isSold[item] = true;
        }
    }

    static boolean transfer(int from) {
        int first = bug.startsWith("deadlock") ? from : 0;
        synchronized (accounts[first]) {
            if (bug.equals("deadlock-logged")) System.out.println("a transfer begins");
            synchronized (accounts[1 - first]) {
                balances[from]--;
                balances[1 - from]++;
            }
        }
        return true;
    }

    static void serve(Socket socket) {
        try (socket; var lines = new BufferedReader(new InputStreamReader(socket.getInputStream()))) {
            for (String line; (line = lines.readLine()) != null; ) {
                int number = Integer.parseInt(line.substring(line.indexOf(' ') + 1));
                boolean answer = line.startsWith("reserve") ? reserve(number) : transfer(number);
                socket.getOutputStream().write((answer ? "true\n" : "false\n").getBytes());
            }
        } catch (IOException error) {
            System.out.println(error);
        }
    }

    public static void main(String[] arguments) throws IOException {
        bug = arguments[0];
        try (var listener = new ServerSocket(8080)) {
            while (true) {
                Socket socket = listener.accept();
                new Thread(() -> serve(socket)).start();
            }
        }
    }
}
