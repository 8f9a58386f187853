"""The service of stock.go, with a thread for each connection."""
import socket, sys, threading

bug = sys.argv[1]
stock, sold = threading.Lock(), set()
accounts, balances = [threading.Lock(), threading.Lock()], [0, 0]


def is_sold(item):
    return item in sold


def sell(item):
    sold.add(item)
    return True


def reserve(item):
    if bug == "unlocked":
        return not is_sold(item) and sell(item)
    if bug in ("two-halves", "logged"):
        with stock:
            if is_sold(item):
                return False
        if bug == "logged":
            print("the item is in stock", flush=True)
        with stock:
            return sell(item)
    with stock:
        return not is_sold(item) and sell(item)


def move(source):
    balances[source] -= 1
    balances[1 - source] += 1
    return True


def move_with(lock, source):
    with lock:
        return move(source)


def transfer(source):
    first = source if bug.startswith("deadlock") else 0
    with accounts[first]:
        if bug == "deadlock-logged":
            print("a transfer begins", flush=True)
        return move_with(accounts[1 - first], source)


def serve(connection):
    for action, number in map(str.split, connection.makefile()):
        answer = (reserve if action == "reserve" else transfer)(int(number))
        connection.sendall(b"true\n" if answer else b"false\n")


listener = socket.create_server(("", 8080))
while True:
    threading.Thread(target=serve, args=(listener.accept()[0],)).start()
