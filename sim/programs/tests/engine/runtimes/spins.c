// A thread waits without any system call, in the way that the argument names.
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_spinlock_t spinlock;
static volatile int *done;
static unsigned long statistic;

static void *finish(void *_) {
    usleep(20000);
    // The lock of the loop must be free at times.
    while (pthread_mutex_trylock(&mutex)) usleep(1000);
    *done = 1;
    pthread_mutex_unlock(&mutex);
    pthread_spin_unlock(&spinlock);
    return 0;
}

static void on_signal(int _) { __atomic_add_fetch(done, 1, __ATOMIC_SEQ_CST); }

int main(int _, char **arguments) {
    const char *way = arguments[1];
    done = mmap(0, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    pthread_spin_init(&spinlock, 0);
    pthread_spin_lock(&spinlock);
    pthread_t thread;
    if (!strcmp(way, "traps")) {
        // The signal is blocked in its handler, which has an atomic instruction.
        for (signal(SIGTRAP, on_signal);; usleep(10000)) raise(SIGTRAP);
    }
    if (!strcmp(way, "process")) {
        if (!fork()) return finish(0), 0;
    } else if (!strcmp(way, "alarm")) {
        signal(SIGALRM, on_signal), alarm(3);
    } else {
        pthread_create(&thread, 0, finish, 0);
    }

    unsigned long rounds = 0;
    unsigned short_rounds = 0;
    sigset_t all, after;
    sigfillset(&all);
    if (!strcmp(way, "mutex")) {
        for (int seen = 0; !seen;) pthread_mutex_lock(&mutex), seen = *done, pthread_mutex_unlock(&mutex);
    } else if (!strcmp(way, "spinlock")) {
        pthread_sigmask(SIG_BLOCK, &all, 0);
        pthread_spin_lock(&spinlock);
        pthread_sigmask(SIG_BLOCK, 0, &after);
        if (!sigismember(&after, SIGTRAP)) return 1;
    } else if (!strcmp(way, "counting")) {
        while (!*done) rounds++, short_rounds += 3, __atomic_add_fetch(&statistic, 2, __ATOMIC_RELAXED);
        if (statistic != 2 * rounds || short_rounds != (unsigned)(3 * rounds)) return 1;
    } else if (!strcmp(way, "counting-32")) {
        while (!*done) short_rounds--;
    } else if (!strcmp(way, "bounded")) {
        for (; !*done && rounds < 200000000; rounds++) {}
    } else if (!strcmp(way, "hashing")) {
        while (!*done) rounds = rounds * 6364136223846793005 + 1;
    } else if (!strcmp(way, "endless")) {
        for (;;) rounds++;
    } else {
        while (!*done) {}
    }
    printf("%lu %u\n", rounds, short_rounds);
}
