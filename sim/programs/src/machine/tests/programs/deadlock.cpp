// Two threads take two locks in opposite orders. Others wait for other locks, or for work.
#include <condition_variable>
#include <cstdio>
#include <mutex>
#include <shared_mutex>
#include <thread>
#include <unistd.h>

namespace bank {
std::mutex accounts[2], queue;
std::shared_mutex table;
std::condition_variable work;
pthread_mutex_t journal;

template <typename Lock> inline void take(Lock &lock) {
    lock.lock(); // line of take
}

__attribute__((noinline)) void transfer(int from) {
    take(accounts[from]);
    usleep(1000);
    take(accounts[1 - from]); // line of transfer
    puts("transferred");
}

__attribute__((noinline)) void audit() {
    table.lock_shared(); // line of audit
    puts("audited");
}

__attribute__((noinline)) void record() {
    pthread_mutex_lock(&journal); // line of record
    puts("recorded");
}

__attribute__((noinline)) void idle() {
    std::unique_lock<std::mutex> guard(queue);
    work.wait(guard, [] { return false; }); // line of idle
}
} // namespace bank

int main() {
    pthread_mutexattr_t robust;
    pthread_mutexattr_init(&robust);
    pthread_mutexattr_setrobust(&robust, PTHREAD_MUTEX_ROBUST);
    pthread_mutex_init(&bank::journal, &robust);
    pthread_mutex_lock(&bank::journal);
    bank::table.lock();
    std::thread a(bank::transfer, 0), b(bank::transfer, 1), c(bank::audit), d(bank::record), e(bank::idle);
    usleep(10000);
    fputs("ready\n", stderr);
    pause(); // line of main
}
