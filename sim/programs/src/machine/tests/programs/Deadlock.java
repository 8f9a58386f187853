import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.locks.LockSupport;
import java.util.concurrent.locks.ReentrantLock;

/** Two threads take two locks in opposite orders. Others wait for another lock, or for work. */
public class Deadlock {
    static final Object[] accounts = {new Object(), new Object()};
    static final ReentrantLock table = new ReentrantLock();
    static int transfers;

    static void take(Object lock) {
        synchronized (lock) { // line of take
            transfers++;
        }
    }

    static void transfer(int from, long nanos) {
        synchronized (accounts[from]) {
            LockSupport.parkNanos(nanos);
            take(accounts[1 - from]); // line of transfer
        }
    }

    static void audit() {
        table.lock(); // line of audit
    }

    static void idle() {
        try {
            new SynchronousQueue<Object>().take(); // line of idle
        } catch (InterruptedException e) {
        }
    }

    public static void main(String[] rounds) throws Exception {
        for (int round = Integer.parseInt(rounds[0]); round > 0; round--) {
            transfer(round % 2, round % 100 == 0 ? 1 : 0);
        }
        table.lock();
        new Thread(() -> transfer(0, 100_000_000)).start();
        new Thread(() -> transfer(1, 100_000_000)).start();
        new Thread(Deadlock::audit, "auditor").start();
        new Thread(Deadlock::idle).start();
        Thread.sleep(500);
        System.out.println("ready");
        Thread.sleep(1_000_000); // line of main
    }
}
