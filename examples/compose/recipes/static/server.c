// Answers each HTTP request on port 8080 with $GREETING. With --check, it tests a running server.
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

// The first process of a container ignores signals for which it has no handler.
static void stop(int signal) { _exit(0); }

static void answer(int link, const char *greeting) {
    struct timeval patience = {.tv_sec = 1};
    setsockopt(link, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    char request[4096] = "";
    size_t length = 0;
    while (!strstr(request, "\r\n\r\n")) {
        ssize_t count = read(link, request + length, sizeof request - 1 - length);
        if (count <= 0) return;
        length += count;
    }
    dprintf(link, "HTTP/1.0 200 OK\r\nContent-Length: %zu\r\n\r\n%s\n", strlen(greeting) + 1, greeting);
}

int main(int count, char **words) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(8080)};
    int port = socket(AF_INET, SOCK_STREAM, 0), yes = 1;
    if (count == 2 && !strcmp(words[1], "--check")) {
        char first;
        address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
        return connect(port, (struct sockaddr *)&address, sizeof address) ||
               dprintf(port, "GET / HTTP/1.0\r\n\r\n") < 0 || read(port, &first, 1) != 1;
    }
    signal(SIGTERM, stop);
    signal(SIGPIPE, SIG_IGN);
    setsockopt(port, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    if (bind(port, (struct sockaddr *)&address, sizeof address) || listen(port, 16)) {
        perror("port 8080");
        return 1;
    }
    fputs("listening on port 8080\n", stderr);
    const char *greeting = getenv("GREETING");
    for (;;) {
        int link = accept(port, NULL, NULL);
        if (link < 0) continue;
        answer(link, greeting ? greeting : "hello");
        close(link);
    }
}
