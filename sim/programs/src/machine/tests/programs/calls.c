// Makes a seeded mix of the calls that promises cover, with valid and invalid arguments. The other host
// runs the same program. Prints a hash of all results, bytes and readings of the clock.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/syscall.h>
#include <sys/sysinfo.h>
#include <time.h>
#include <unistd.h>

#define COUNT(array) (sizeof array / sizeof *array)
#define PICK(...) ((long[]){__VA_ARGS__})[random() % COUNT(((long[]){__VA_ARGS__}))]

static uint64_t hash;
static int words[3], bad_buffers;

static void note(long value) { hash = (hash ^ value) * 0x100000001b3; }

static void *sleeper(void *word) {
    for (;;) note(syscall(SYS_futex, word, FUTEX_WAIT_PRIVATE, 0, &(struct timespec){0, 5000000}));
    return 0;
}

static int join(const char *server) {
    struct addrinfo *found, hints = {.ai_family = AF_INET, .ai_flags = AI_PASSIVE};
    int own = socket(AF_INET, SOCK_STREAM, 0);
    if (getaddrinfo(server, "7000", &hints, &found)) exit(1);
    if (server) return connect(own, found->ai_addr, found->ai_addrlen) ? -1 : own;
    return bind(own, found->ai_addr, found->ai_addrlen) || listen(own, 1) ? -1 : accept(own, 0, 0);
}

int main(int count, char **arguments) {
    int connection = join(arguments[1]), ends[2], polls[] = {epoll_create1(0), epoll_create1(0)};
    if (connection < 0 || pipe2(ends, O_NONBLOCK)) return 1;
    signal(SIGPIPE, SIG_IGN);
    srandom(count);
    fcntl(connection, F_SETFL, O_NONBLOCK);
    fcntl(ends[0], F_SETPIPE_SZ, 4096);
    int all[] = {connection, dup(connection), ends[0], ends[1], eventfd(0, EFD_NONBLOCK),
                 eventfd(0, EFD_NONBLOCK | EFD_SEMAPHORE)};
    for (int at = 0; at < COUNT(all); at++) {
        epoll_ctl(polls[0], EPOLL_CTL_ADD, all[at], &(struct epoll_event){EPOLLIN | EPOLLOUT | EPOLLET});
        if (at < 3) epoll_ctl(polls[1], EPOLL_CTL_ADD, all[at], &(struct epoll_event){EPOLLIN});
    }
    for (int at = 0; at < 4; at++) pthread_create(&(pthread_t){0}, 0, sleeper, &words[at % 3]);
    for (int step = 0; step < 6000; step++) {
        static uint64_t buffer[700];
        buffer[0] = PICK(0, 1, 1, 2, 3, 1L << 40, -1);
        void *bytes = random() % 50 ? buffer : (void *)PICK(8, 1L << 60);
        long descriptor = all[random() % COUNT(all)], result = 0;
        long length = PICK(0, 1, 8, 8, 8, 100, sizeof buffer);
        switch (step % 2000 < 70 ? 0 : random() % 17) {
        case 0: result = epoll_wait(polls[0], (void *)buffer, 4, 0); break;
        case 1: result = epoll_wait(polls[random() % 2], (void *)buffer, PICK(0, 4, 4, 4), 0); break;
        case 2 ... 6: result = read(descriptor, bytes, length); break;
        case 7 ... 9: result = write(descriptor, bytes, length); break;
        case 10: result = recv(descriptor, bytes, length, PICK(0, 0, MSG_PEEK, MSG_DONTWAIT)); break;
        case 11: result = send(descriptor, bytes, length, PICK(0, MSG_NOSIGNAL, MSG_MORE)); break;
        case 12 ... 14:
            result = syscall(SYS_futex, (char *)words + PICK(0, 4, 8, 2), FUTEX_WAKE_PRIVATE, PICK(0, 1, 9));
            break;
        case 15:
            result = step % 2 ? getpid() : sysinfo(bytes);
            // These are sizes of the memory, which differs between the compared runs.
            buffer[4] = buffer[5] = 0;
            break;
        default: if (random() % 8 == 0) usleep(1000);
        }
        bad_buffers += result < 0 && errno == EFAULT;
        note(result < 0 ? -errno : result);
        for (int at = 0; at < 13; at++) note(buffer[at]);
        // Together, two of these series would make the thread yield.
        struct timespec now;
        for (int at = step % 100 < 2 ? 1500 : 1; at > 0; at--) clock_gettime(CLOCK_MONOTONIC, &now);
        note(now.tv_nsec);
        buffer[1 + step % 12] = hash;
        if (step == 5500 && count > 1) shutdown(connection, SHUT_WR);
    }
    printf("%lx\n%s\n", hash, bad_buffers ? "has met bad buffers" : "");
}
