"""A small web server for tests: `web.py [NAME]`. PUT stores the body in the data folder, and GET returns it.

`GET /name` returns NAME. It ends in an orderly way after SIGTERM, unless STUBBORN is set.
"""
import os, signal, socket, sys

os.chdir("/splitbrain/data")
name = sys.argv[1] if len(sys.argv) > 1 else socket.gethostname()
signal.signal(signal.SIGTERM, signal.SIG_IGN if "STUBBORN" in os.environ else lambda *_: sys.exit(print("bye")))
listener = socket.create_server(("", 80))
print("serving as", name)
while True:
    link, _ = listener.accept()
    with link, link.makefile("rb") as stream:
        try:
            method, path = stream.readline().decode().split()[:2]
            fields = dict(line.split(b":", 1) for line in iter(lambda: stream.readline().strip(), b""))
            body = stream.read(int(fields.get(b"Content-Length", 0)))
            status = 200
            if method == "PUT":
                with open(path[1:], "wb") as file:
                    file.write(body)
                    file.flush()
                    os.sync()
            elif path == "/name":
                body = name.encode()
            elif os.path.exists(path[1:]):
                body = open(path[1:], "rb").read()
            else:
                status = 404
            link.sendall(b"HTTP/1.0 %d -\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))
        except (OSError, ValueError) as error:
            print("request failed:", error)
