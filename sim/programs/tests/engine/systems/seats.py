"""Two threads try to sell each seat, 2 ms apart. A line of the log lies between the check and the act."""
import os, threading, time

start, sold = time.monotonic(), {}


def sell(delay):
    for seat in range(1, 10_000):
        time.sleep(max(0, start + seat * 0.05 + delay - time.monotonic()))
        if seat not in sold:
            os.write(1, b"a seat is free\n")
            if seat in sold:
                os.write(1, b"a seat was sold twice\n")
            sold[seat] = True


threading.Thread(target=sell, args=[0.002]).start()
sell(0)
