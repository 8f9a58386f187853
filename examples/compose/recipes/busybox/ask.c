// Usage: ask HOST PORT LINE. Sends one line over TCP, and prints the first line of the answer.
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>

int main(int count, char **words) {
    if (count != 4) {
        fputs("usage: ask HOST PORT LINE\n", stderr);
        return 2;
    }
    struct addrinfo wanted = {.ai_family = AF_INET, .ai_socktype = SOCK_STREAM}, *found;
    int error = getaddrinfo(words[1], words[2], &wanted, &found);
    if (error) {
        fprintf(stderr, "%s: %s\n", words[1], gai_strerror(error));
        return 1;
    }
    int link = socket(AF_INET, SOCK_STREAM, 0);
    struct timeval patience = {.tv_sec = 2};
    setsockopt(link, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof patience);
    setsockopt(link, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    char line[1024];
    if (connect(link, found->ai_addr, found->ai_addrlen) || dprintf(link, "%s\r\n", words[3]) < 0 ||
        !fgets(line, sizeof line, fdopen(link, "r"))) {
        fprintf(stderr, "%s: no answer\n", words[1]);
        return 1;
    }
    line[strcspn(line, "\r\n")] = 0;
    puts(line);
    return 0;
}
