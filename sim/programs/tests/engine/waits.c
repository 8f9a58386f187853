/* Prints the results of calls that wait: locks, pipes, timers. They must be the same in the real
   kernel and in a machine. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/select.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define SHOW(call) do { long r = (call); printf("%s = %ld %s\n", #call, r, r < 0 ? strerror(errno) : ""); } while (0)

static char buffer[100000];
static pthread_mutex_t *mutex;
static volatile int signals;

static int events(int descriptor) {
    struct pollfd entry = {descriptor, POLLIN | POLLOUT};
    poll(&entry, 1, 0);
    return entry.revents;
}

static void *hold_briefly(void *unused) {
    pthread_mutex_lock(mutex);
    usleep(1000);
    pthread_mutex_unlock(mutex);
    return unused;
}

static void *hold_forever(void *unused) {
    pthread_mutex_lock(mutex);
    return unused;
}

static void locks(int protocol) {
    pthread_mutexattr_t attributes;
    pthread_t threads[3];
    mutex = mmap(0, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    pthread_mutexattr_init(&attributes);
    pthread_mutexattr_setprotocol(&attributes, protocol);
    pthread_mutexattr_setpshared(&attributes, PTHREAD_PROCESS_SHARED);
    pthread_mutexattr_setrobust(&attributes, PTHREAD_MUTEX_ROBUST);
    SHOW(pthread_mutex_init(mutex, &attributes));
    for (int i = 0; i < 3; i++) pthread_create(&threads[i], 0, hold_briefly, 0);
    for (int i = 0; i < 3; i++) SHOW(pthread_join(threads[i], 0));
    pthread_create(threads, 0, hold_forever, 0);
    pthread_join(threads[0], 0);
    SHOW(pthread_mutex_lock(mutex));
    SHOW(pthread_mutex_consistent(mutex) + pthread_mutex_unlock(mutex));

    int ready[2];
    SHOW(pipe(ready));
    if (fork() == 0) {
        pthread_mutex_lock(mutex);
        write(ready[1], "", 1);
        usleep(20000);
        raise(SIGKILL);
    }
    SHOW(read(ready[0], buffer, 1));
    SHOW(pthread_mutex_lock(mutex));
    SHOW(pthread_mutex_consistent(mutex) + pthread_mutex_unlock(mutex));
    wait(0);
}

static void count(int number) { signals += number > 0; }

static void pipes(void) {
    int ends[2], bytes;
    SHOW(pipe2(ends, O_APPEND));
    SHOW(pipe2(ends, O_NONBLOCK));
    SHOW(write(ends[1], buffer, sizeof buffer));
    SHOW(write(ends[1], buffer, 1));
    SHOW(read(ends[0], buffer, 100) + events(ends[1]));
    SHOW(read(ends[1], buffer, 1));
    SHOW(fcntl(ends[1], F_SETPIPE_SZ, 4096));
    SHOW(fcntl(ends[1], F_SETPIPE_SZ, 70000) + events(ends[1]));
    SHOW(ioctl(ends[0], FIONREAD, &bytes) + bytes);

    SHOW(pipe2(ends, O_DIRECT));
    SHOW(write(ends[1], "abc", 3) + write(ends[1], "de", 2));
    SHOW(read(ends[0], buffer, 1) * 10 + read(ends[0], buffer, 9));

    signal(SIGIO, count);
    SHOW(fcntl(ends[0], F_SETOWN, getpid()) + fcntl(ends[0], F_SETFL, O_ASYNC));
    SHOW(fcntl(ends[0], F_GETFL) + (fcntl(ends[0], F_GETOWN) == getpid()));
    write(ends[1], "x", 1);
    usleep(1000);
    SHOW(signals);
}

static void named_pipes(void) {
    char folder[] = "/tmp/waits-XXXXXX";
    SHOW(chdir(mkdtemp(folder)) + mkfifo("pipe", 0600));
    SHOW(open("pipe", O_WRONLY | O_NONBLOCK));
    int reader = open("pipe", O_RDONLY | O_NONBLOCK);
    SHOW(events(reader));
    SHOW(read(reader, buffer, 1));
    int writer = open("pipe", O_WRONLY);
    SHOW(read(reader, buffer, 1));
    SHOW(write(writer, "lost", 4) + close(writer));
    SHOW(events(reader));
    close(reader);
    if (fork() == 0) {
        usleep(10000);
        writer = open("pipe", O_WRONLY);
        _exit(unlink("pipe") + write(writer, "up", 2));
    }
    reader = open("pipe", O_RDONLY);
    SHOW(read(reader, buffer, 9));
    SHOW(read(reader, buffer, 9));
    wait(0);
    SHOW(chdir("/") + rmdir(folder));
}

static void polling(void) {
    struct epoll_event event = {EPOLLIN | EPOLLEXCLUSIVE};
    int poller = epoll_create(1), counter = eventfd(0, EFD_NONBLOCK), file = open("/", O_RDONLY);
    SHOW(epoll_create(0));
    SHOW(epoll_create1(1));
    SHOW(epoll_ctl(poller, EPOLL_CTL_ADD, poller, &event));
    SHOW(epoll_ctl(poller, EPOLL_CTL_ADD, counter, 0));
    SHOW(epoll_ctl(poller, EPOLL_CTL_ADD, counter, &event));
    SHOW(epoll_ctl(poller, EPOLL_CTL_MOD, counter, &event));
    SHOW(epoll_ctl(poller, 9, counter, &event));
    SHOW(epoll_wait(file, &event, 1, 0));
    SHOW(ioctl(999, TIOCGPGRP, &file));
    SHOW(select(-1, 0, 0, 0, 0));
    SHOW(eventfd(0, 2));
    SHOW(eventfd_write(counter, -1));
    SHOW(eventfd_write(counter, -2));
    SHOW(events(counter));
    SHOW(eventfd_write(counter, 1));
}

static void clocks(void) {
    struct timespec before, after;
    struct itimerval none = {0};
    SHOW(clock_gettime(77, &before));
    SHOW(timerfd_create(CLOCK_PROCESS_CPUTIME_ID, 0));
    SHOW(setitimer(9, &none, 0));
    SHOW(alarm(100) + alarm(0));
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &before);
    usleep(100000);
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &after);
    long used_ns = (after.tv_sec - before.tv_sec) * 1000000000 + after.tv_nsec - before.tv_nsec;
    SHOW(before.tv_sec < 100 && 0 < used_ns && used_ns < 100000000);
}

int main(void) {
    setvbuf(stdout, 0, _IOLBF, 0);
    locks(PTHREAD_PRIO_NONE);
    locks(PTHREAD_PRIO_INHERIT);
    pipes();
    polling();
    clocks();
    named_pipes();
    puts("done");
}
