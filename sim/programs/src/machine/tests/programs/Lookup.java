/** Prints the address of a name. */
public class Lookup {
    public static void main(String[] arguments) throws Exception {
        System.out.println(java.net.InetAddress.getByName("api-2").getHostAddress());
    }
}
