/* Prints the results of calls on processes and signals. They must be the same in the real kernel,
   for any user, and in a machine. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/sem.h>
#include <sys/shm.h>
#include <sys/signalfd.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define SHOW(call) do { long r = (call); printf("%s = %ld %s\n", #call, r, r < 0 ? strerror(errno) : ""); } while (0)
#define CHILD(...) ({ pid_t new = fork(); if (new == 0) { __VA_ARGS__; _exit(0); } new; })

static volatile int values[8], count;

static void note(int number, siginfo_t *info, void *context) {
    values[count++] = info->si_code == SI_QUEUE ? info->si_value.sival_int : number;
}

static void catch(int number, int flags) {
    sigaction(number, &(struct sigaction){.sa_sigaction = note, .sa_flags = SA_SIGINFO | flags}, NULL);
}

static sigset_t *only(int number) {
    static sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, number);
    return &set;
}

static int status_of(pid_t child, int options) {
    int status = 0;
    return waitpid(child, &status, options) < 0 ? -1 : status;
}

static int code_of(idtype_t kind, int id, int options) {
    siginfo_t info = {0};
    return waitid(kind, id, &info, options) < 0 ? -1 : 100 * info.si_code + info.si_status;
}

/* Waits until a process sleeps in a call. */
static void settle(pid_t pid) {
    for (char text[200] = ""; !strstr(text, ") S "); usleep(1000)) {
        sprintf(text, "/proc/%d/stat", pid);
        int file = open(text, O_RDONLY);
        read(file, text, 199);
        close(file);
    }
}

static void groups(void) {
    pid_t child = CHILD(pause());
    SHOW(setsid());
    SHOW(getsid(child) == getpid());
    SHOW(setpgid(child, 0));
    SHOW(getpgid(child) == child && getsid(child) == getpid());
    SHOW(setpgid(child, getppid()));
    SHOW(setpgid(0, child));
    SHOW(status_of(0, WNOHANG));
    SHOW(kill(-child, SIGTERM));
    SHOW(code_of(P_PGID, child, WEXITED | WNOWAIT));
    SHOW(kill(child, 0));
    SHOW(status_of(-child, 0));
    SHOW(kill(child, 0));
}

static void jobs(void) {
    pid_t child = CHILD(struct epoll_event event; _exit(epoll_wait(epoll_create(1), &event, 1, -1) ? errno : 0));
    settle(child);
    kill(child, SIGSTOP);
    SHOW(status_of(child, WUNTRACED));
    SHOW(status_of(child, WUNTRACED | WNOHANG));
    kill(child, SIGCONT);
    SHOW(status_of(child, 0));

    child = CHILD(setpgid(0, 0); raise(SIGTSTP); pause());
    SHOW(code_of(P_PID, child, WSTOPPED));
    kill(child, SIGCONT);
    SHOW(code_of(P_PID, child, WCONTINUED));
    kill(child, SIGSTOP);
    SHOW(status_of(child, WUNTRACED));
    kill(child, SIGTERM);
    usleep(5000);
    SHOW(status_of(child, WNOHANG));
    kill(child, SIGCONT);
    SHOW(status_of(child, 0));
    /* The group of the leader of a session is orphaned. */
    SHOW(raise(SIGTSTP));
    SHOW(code_of(P_ALL, 0, 0));
    SHOW(status_of(-1, 0x10));
}

static void orphans(void) {
    SHOW(prctl(PR_SET_CHILD_SUBREAPER, 1));
    SHOW(status_of(CHILD(settle(CHILD(prctl(PR_SET_PDEATHSIG, SIGUSR1); pause()))), 0));
    SHOW(status_of(-1, 0));
    SHOW(status_of(CHILD(setsid(); status_of(CHILD(setpgid(0, 0); raise(SIGSTOP)), WUNTRACED)), 0));
    SHOW(status_of(-1, 0));
    signal(SIGCHLD, SIG_IGN);
    SHOW(status_of(CHILD(), 0));
}

static void descriptors(void) {
    pid_t child = CHILD(pause());
    struct pollfd entry = {syscall(SYS_pidfd_open, child, O_NONBLOCK), POLLIN};
    SHOW(poll(&entry, 1, 0));
    SHOW(code_of(P_PIDFD, entry.fd, WEXITED));
    SHOW(syscall(SYS_pidfd_send_signal, entry.fd, SIGKILL, NULL, 0));
    SHOW(poll(&entry, 1, -1));
    SHOW(code_of(P_PIDFD, entry.fd, WEXITED));
    SHOW(syscall(SYS_pidfd_send_signal, entry.fd, 0, NULL, 0));
    if ((child = syscall(SYS_clone, CLONE_PIDFD, 0, &entry.fd, 0, 0)) == 0) _exit(3);
    SHOW(poll(&entry, 1, -1));
    SHOW(status_of(child, 0));
    SHOW(status_of(child, __WCLONE));
}

static void *unblock(void *unused) {
    pthread_sigmask(SIG_UNBLOCK, only(SIGUSR1), NULL);
    return (void *)(long)count;
}

static void queues(void) {
    catch(SIGRTMIN, 0);
    catch(SIGUSR1, SA_RESETHAND);
    sigprocmask(SIG_BLOCK, only(SIGRTMIN), NULL);
    for (int value = 1; value < 6; value++) sigqueue(getpid(), SIGRTMIN, (union sigval){value});
    siginfo_t info;
    SHOW(sigwaitinfo(only(SIGRTMIN), &info) && info.si_uid == getuid() ? info.si_value.sival_int : 0);
    struct signalfd_siginfo two[2];
    SHOW(read(signalfd(-1, only(SIGRTMIN), 0), two, sizeof two) ? two[1].ssi_int : 0);
    sigprocmask(SIG_UNBLOCK, only(SIGRTMIN), NULL);
    SHOW(100 * count + 10 * values[0] + values[1]);

    sigprocmask(SIG_BLOCK, only(SIGUSR1), NULL);
    kill(getpid(), SIGUSR1);
    pthread_t thread;
    void *seen;
    pthread_create(&thread, NULL, unblock, NULL);
    pthread_join(thread, &seen);
    SHOW((long)seen);
    raise(SIGUSR1);
    signal(SIGUSR1, SIG_IGN);
    SHOW(sigtimedwait(only(SIGUSR1), NULL, &(struct timespec){0}));

    timer_t timer;
    sigprocmask(SIG_BLOCK, only(SIGALRM), NULL);
    timer_create(CLOCK_MONOTONIC, NULL, &timer);
    timer_settime(timer, 0, &(struct itimerspec){{0, 1000000}, {0, 1000000}}, NULL);
    usleep(10000);
    SHOW(sigwaitinfo(only(SIGALRM), &info) && info.si_overrun > 5 && timer_getoverrun(timer) == info.si_overrun);
    SHOW(syscall(SYS_tgkill, getppid(), getpid(), 0));
}

static void settings(void) {
    char name[16];
    SHOW(getauxval(AT_UID) == getuid() && getauxval(AT_EGID) == getegid());
    prctl(PR_SET_NAME, "a name that is too long");
    SHOW(status_of(CHILD(prctl(PR_GET_NAME, name); _exit(strlen(name))), 0));
    SHOW(prctl(PR_SET_DUMPABLE, 0) + prctl(PR_GET_DUMPABLE));
    SHOW(prctl(PR_SET_TIMERSLACK, 7) + prctl(PR_GET_TIMERSLACK));
    SHOW(setpriority(PRIO_PROCESS, 0, 99));
    SHOW(status_of(CHILD(_exit(getpriority(PRIO_PGRP, 0))), 0));
    SHOW(sched_setscheduler(0, SCHED_BATCH, &(struct sched_param){0}) + sched_getscheduler(0));
    SHOW(sched_setaffinity(0, sizeof(cpu_set_t), &(cpu_set_t){0}));
    SHOW(getrusage(7, &(struct rusage){0}));
    SHOW(setrlimit(RLIMIT_NOFILE, &(struct rlimit){9, 8}));

    int ready[2];
    pipe(ready);
    pid_t child = CHILD(read(ready[0], name, 1); _exit(dup(0) < 0 ? errno : 0));
    SHOW(prlimit(child, RLIMIT_NOFILE, &(struct rlimit){3, 3}, NULL));
    write(ready[1], "x", 1);
    SHOW(status_of(child, 0));
    SHOW(dup(0) > 0);
}

static void system_v(void) {
    int set = semget(IPC_PRIVATE, 2, 0600);
    struct sembuf take = {0, -1, SEM_UNDO};
    SHOW(semtimedop(set, &take, 1, &(struct timespec){0, 1000000}));
    pid_t child = CHILD(_exit(semop(set, &take, 1) + semctl(set, 0, GETVAL)));
    settle(child);
    SHOW(semctl(set, 0, GETNCNT));
    SHOW(semctl(set, 0, SETVAL, 3));
    SHOW(status_of(child, 0));
    SHOW(semctl(set, 0, GETVAL));
    child = CHILD(_exit(semop(set, &(struct sembuf){1, -1, 0}, 1) ? errno : 0));
    settle(child);
    SHOW(semctl(set, 0, IPC_RMID));
    SHOW(status_of(child, 0));

    struct shmid_ds facts;
    int segment = shmget(IPC_PRIVATE, 100, 0600), *word = shmat(segment, NULL, 0);
    SHOW(shmctl(segment, IPC_RMID, NULL));
    SHOW(status_of(CHILD(shmctl(segment, IPC_STAT, &facts); *word = facts.shm_nattch + facts.shm_segsz), 0) + *word);
    SHOW(shmdt(word));
    SHOW(shmctl(segment, IPC_STAT, &facts));
}

int main(void) {
    setbuf(stdout, NULL);
    void (*tests[])(void) = {groups, jobs, orphans, descriptors, queues, settings, system_v};
    for (int index = 0; index < sizeof tests / sizeof *tests; index++) {
        SHOW(status_of(CHILD(setsid(); tests[index]()), 0));
    }
    puts("done");
}
