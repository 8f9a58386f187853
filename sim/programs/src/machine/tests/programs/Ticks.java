import java.io.FileOutputStream;
import java.util.concurrent.*;

/** Keeps threads, timers, the collector, the compiler and a file busy for ten seconds. */
public class Ticks {
    public static void main(String[] arguments) throws Exception {
        var queue = new LinkedBlockingQueue<Double>();
        var timer = Executors.newScheduledThreadPool(2);
        timer.scheduleAtFixedRate(() -> queue.add(Math.random()), 0, 100, TimeUnit.MILLISECONDS);
        try (var file = new FileOutputStream("ticks")) {
            for (int tick = 0; tick < 100; tick++) {
                var numbers = new double[1 << 15];
                java.util.Arrays.fill(numbers, queue.take());
                file.write(tick);
                file.getFD().sync();
                System.out.println(numbers[tick] + " " + numbers.hashCode() + " " + System.nanoTime());
            }
        }
        timer.shutdown();
    }
}
