// Runs sequences of calls on sockets, and prints each result. `sockets.rs` compares the real kernel
// with a machine. A line of the input is a sequence: its kind, and five numbers for each call. Any
// number is valid, and 0 is the simplest choice.
//
// No call waits, and no result depends on the time or on the size of a buffer.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <netinet/tcp.h>
#include <netinet/udp.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#define COUNT(list) (int)(sizeof(list) / sizeof(*(list)))
#define PICK(list, number) (list)[(number) % COUNT(list)]
#define SLOTS 4

// With `SO_REUSEPORT`, a hash chooses the receiver. So `PORTS` only binds and listens.
enum { TCP, UDP, STREAM, DATAGRAMS, PACKETS, PORTS };
static const int KINDS[] = {TCP, TCP, TCP, UDP, UDP, STREAM, DATAGRAMS, PACKETS, PORTS};

static int kind, slots[SLOTS], families[SLOTS], roles[SLOTS], earlier[SLOTS], edges, port = 20000, sent, has_shut_down;

typedef struct {
    union { struct sockaddr any; struct sockaddr_in v4; struct sockaddr_in6 v6; struct sockaddr_un local; };
    socklen_t length;
} Address;

typedef struct { int level, name; const char *text; } Option;
#define OPTION(level, name) {level, name, #name}
static const Option OF_TCP[] = {
    OPTION(SOL_SOCKET, SO_OOBINLINE), OPTION(SOL_SOCKET, SO_RCVLOWAT), OPTION(SOL_SOCKET, SO_KEEPALIVE),
    OPTION(SOL_TCP, TCP_KEEPCNT), OPTION(SOL_TCP, TCP_INQ), OPTION(SOL_IP, IP_TTL), OPTION(SOL_IP, IP_TOS),
    OPTION(SOL_UDP, UDP_GRO), OPTION(SOL_IPV6, IPV6_UNICAST_HOPS), OPTION(SOL_SOCKET, SO_SNDLOWAT),
};
static const Option OF_UDP[] = {
    OPTION(SOL_IP, IP_PKTINFO), OPTION(SOL_IP, IP_RECVTOS), OPTION(SOL_IP, IP_RECVTTL), OPTION(SOL_IP, IP_TOS),
    OPTION(SOL_IP, IP_TTL), OPTION(SOL_IP, IP_RECVORIGDSTADDR), OPTION(SOL_IPV6, IPV6_RECVPKTINFO),
    OPTION(SOL_IPV6, IPV6_RECVTCLASS), OPTION(SOL_IPV6, IPV6_RECVHOPLIMIT), OPTION(SOL_IPV6, IPV6_TCLASS),
    OPTION(SOL_IPV6, IPV6_UNICAST_HOPS), OPTION(SOL_IPV6, IPV6_DONTFRAG), OPTION(SOL_IP, IP_MTU_DISCOVER),
    OPTION(SOL_UDP, UDP_GRO), OPTION(SOL_TCP, TCP_NODELAY), OPTION(SOL_IP, IP_MULTICAST_TTL),
};
static const Option OF_UNIX[] = {OPTION(SOL_SOCKET, SO_PASSCRED), OPTION(SOL_TCP, TCP_NODELAY)};
static const Option FACTS[] = {
    OPTION(SOL_SOCKET, SO_ERROR), OPTION(SOL_SOCKET, SO_ERROR), OPTION(SOL_SOCKET, SO_ACCEPTCONN),
    OPTION(SOL_SOCKET, SO_TYPE), OPTION(SOL_SOCKET, SO_PROTOCOL), OPTION(SOL_SOCKET, SO_DOMAIN),
};

static int is_unix(void) { return kind == STREAM || kind == DATAGRAMS || kind == PACKETS; }

static long show(long result) {
    if (result < 0) printf(" = %s", strerrorname_np(errno));
    else printf(" = %ld", result);
    return result;
}

static int set(int descriptor, int level, int name, int value) {
    return setsockopt(descriptor, level, name, &value, sizeof value);
}

static int is_set(int slot, int level, int name) {
    int value = 0;
    getsockopt(slots[slot], level, name, &value, &(socklen_t){sizeof value});
    return value;
}

// Only some versions of Linux let a former listener connect, or a former client listen.
static int may_be(int slot, int role) {
    if (kind != TCP || roles[slot] == 0) roles[slot] = role;
    return roles[slot] == role;
}

static void show_address(const Address *address) {
    char text[INET6_ADDRSTRLEN];
    int number = ntohs(address->v4.sin_port), is_long = address->any.sa_family == AF_INET6;
    if (address->length <= 2) {
        printf(" unnamed(%d)", address->length);
    } else if (address->any.sa_family == AF_UNIX) {
        const char *name = address->local.sun_path + 1;
        printf(" @%c", *name == 's' ? name[1] : '?');
    } else {
        const void *ip = is_long ? (void *)&address->v6.sin6_addr : (void *)&address->v4.sin_addr;
        printf(" %s:", inet_ntop(address->any.sa_family, ip, text, sizeof text));
        printf("%s", number == 0 ? "0" : number == port ? "A" : number == port + 1 ? "B" : "dynamic");
    }
}

// The two ports and names are new in each sequence.
static Address make_address(int slot, int place, int which) {
    static const char *SHORT[] = {"127.0.0.1", "0.0.0.0", "127.0.0.1", "127.0.0.2"};
    static const char *LONG[] = {"::ffff:127.0.0.1", "::", "::1", "::ffff:127.0.0.2"};
    Address address = {.any.sa_family = families[slot]};
    if (is_unix()) {
        address.length = 3 + sprintf(address.local.sun_path + 1, "s%c-%d-%d", 'A' + which % 2, getpid(), port);
        return address;
    }
    address.v4.sin_port = which == 2 ? 0 : htons(port + which);
    address.length = families[slot] == AF_INET ? sizeof address.v4 : sizeof address.v6;
    if (families[slot] == AF_INET) inet_pton(AF_INET, PICK(SHORT, place), &address.v4.sin_addr);
    else inet_pton(AF_INET6, PICK(LONG, place), &address.v6.sin6_addr);
    return address;
}

// A machine refuses more changes between IPv4 and IPv6 on one socket than Linux does.
static int keeps_version(int slot, const Address *to) {
    Address own = {.length = sizeof own.v6};
    getsockname(slots[slot], &own.any, &own.length);
    if (families[slot] != AF_INET6 || IN6_IS_ADDR_UNSPECIFIED(&own.v6.sin6_addr)) return 1;
    return IN6_IS_ADDR_V4MAPPED(&own.v6.sin6_addr) == IN6_IS_ADDR_V4MAPPED(&to->v6.sin6_addr);
}

static void place(int slot, int descriptor, int family) {
    if (slots[slot] >= 0) close(slots[slot]);
    slots[slot] = descriptor, families[slot] = family, roles[slot] = 0, earlier[slot] = -1;
    struct epoll_event event = {EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLPRI | EPOLLET, {.u32 = slot}};
    epoll_ctl(edges, EPOLL_CTL_ADD, descriptor, &event);
}

static void create(int slot, int version, int sharing) {
    int family = is_unix() ? AF_UNIX : version % 4 < 2 ? AF_INET : AF_INET6;
    int style = kind == UDP || kind == DATAGRAMS ? SOCK_DGRAM : kind == PACKETS ? SOCK_SEQPACKET : SOCK_STREAM;
    int descriptor = socket(family, style | SOCK_NONBLOCK, 0), reuses = !is_unix() && sharing % 2;
    printf(" socket(%d%s)", family, reuses ? ", SO_REUSEADDR" : "");
    set(descriptor, SOL_SOCKET, SO_REUSEADDR, reuses);
    if (kind == TCP) set(descriptor, SOL_TCP, TCP_NODELAY, 1);
    if (kind == PORTS && sharing / 2 % 2) printf(" SO_REUSEPORT"), set(descriptor, SOL_SOCKET, SO_REUSEPORT, 1);
    if (family == AF_INET6 && version % 8 == 7) printf(" IPV6_V6ONLY"), set(descriptor, SOL_IPV6, IPV6_V6ONLY, 1);
    if (kind == UDP && sharing % 3 == 2) {
        printf(" IP_RECVERR"), set(descriptor, SOL_IP, IP_RECVERR, 1), set(descriptor, SOL_IPV6, IPV6_RECVERR, 1);
    }
    place(slot, descriptor, family);
}

static void use_address(int slot, const char *name, int where, int which) {
    Address address = make_address(slot, where, which);
    // Among connected UDP sockets with the same addresses, the order of a hash table decides.
    int is_ambiguous = kind == UDP && is_set(slot, SOL_SOCKET, SO_REUSEADDR);
    if (*name == 'c' && (is_ambiguous || !keeps_version(slot, &address) || !may_be(slot, 'c'))) return;
    printf(" %s", name), show_address(&address);
    show((*name == 'b' ? bind : connect)(slots[slot], &address.any, address.length));
}

static void accept_into(int slot, int target) {
    Address from = {.length = sizeof from.local};
    int descriptor = accept4(slots[slot], &from.any, &from.length, SOCK_NONBLOCK);
    printf(" accept into %d", target);
    if (show(descriptor < 0 ? -1 : 0) == 0) show_address(&from), place(target, descriptor, families[slot]), may_be(target, 'c');
}

static void attach(struct msghdr *message, int level, int type, const void *value, size_t size) {
    struct cmsghdr *header = (void *)((char *)message->msg_control + message->msg_controllen);
    *header = (struct cmsghdr){CMSG_LEN(size), level, type};
    memcpy(CMSG_DATA(header), value, size);
    message->msg_controllen += CMSG_SPACE(size);
    printf(" with %d/%d", level, type);
}

static void send_message(int slot, int size, int extra, int to) {
    static const int SIZES[] = {1, 3, 0, 10, 700, 3};
    static char bytes[700];
    long control[16] = {0};
    struct iovec vector = {bytes, PICK(SIZES, size)};
    struct msghdr message = {.msg_iov = &vector, .msg_iovlen = 1, .msg_control = control};
    for (size_t index = 0; index < vector.iov_len; index++) bytes[index] = 'a' + sent++ % 26;
    int flags = MSG_NOSIGNAL, files[] = {edges, 0}, two = 2;
    unsigned short segment = size % 6 == 4 ? 300 : 2;
    struct in_pktinfo source = {.ipi_spec_dst.s_addr = inet_addr("127.0.0.2")};
    Address address = make_address(slot, to / 4, to % 2);
    // Versions of Linux differ in the order of errors without a peer, and in whether an empty packet
    // counts as unread data.
    int has_peer = getpeername(slots[slot], &(struct sockaddr){0}, &(socklen_t){0}) == 0;
    if (kind == PACKETS && vector.iov_len == 0) vector.iov_len = 2;
    if (!keeps_version(slot, &address)) to = 2;
    printf(" send %zu", vector.iov_len);
    if (((kind == UDP || kind == DATAGRAMS) && to % 4 < 2) || (kind == DATAGRAMS && !has_peer)) {
        message.msg_name = &address, message.msg_namelen = address.length, show_address(&address);
    }
    extra %= 8;
    // Linux keeps the urgent byte of a segment that it answers with a reset.
    if (kind == TCP && extra == 1 && vector.iov_len && !has_shut_down) flags |= MSG_OOB, printf(" MSG_OOB");
    // On the loopback interface, Linux refuses all segments with one error.
    if (kind == UDP && extra == 1 && !is_set(slot, SOL_IP, IP_RECVERR)) attach(&message, SOL_UDP, UDP_SEGMENT, &segment, sizeof segment);
    if (kind == UDP && extra == 2) attach(&message, SOL_IP, IP_TOS, &two, sizeof two);
    if (kind == UDP && extra == 3) attach(&message, SOL_IPV6, IPV6_TCLASS, &two, sizeof two);
    if (kind == UDP && extra == 4) attach(&message, SOL_IP, IP_PKTINFO, &source, sizeof source);
    if (is_unix() && extra == 1) attach(&message, SOL_SOCKET, SCM_RIGHTS, files, sizeof files[0]);
    if (is_unix() && extra == 2) attach(&message, SOL_SOCKET, SCM_RIGHTS, files, sizeof files);
    show(sendmsg(slots[slot], &message, flags));
}

static void show_control(struct cmsghdr *header) {
    int size = header->cmsg_len - CMSG_LEN(0), *ints = (int *)CMSG_DATA(header);
    printf(" %d/%d(%d)", header->cmsg_level, header->cmsg_type, size);
    if (header->cmsg_level == SOL_SOCKET && header->cmsg_type == SCM_RIGHTS) {
        for (int index = 0; index < size / 4; index++) printf(" flags %d", fcntl(ints[index], F_GETFD)), close(ints[index]);
    } else if (header->cmsg_level == SOL_SOCKET) {
        if (size >= 4) printf(" %s", ints[0] == getpid() ? "own" : "unknown");
    } else {
        // An address starts with its family and its port.
        int start = header->cmsg_type == IP_ORIGDSTADDR ? 4 : 0;
        for (int index = start; index < size; index++) printf("%02x", CMSG_DATA(header)[index]);
    }
}

static void receive_message(int slot, int size, int choice, int room) {
    static const int SIZES[] = {999, 1, 2, 999, 5}, ROOMS[] = {256, 256, 0, 20, 256, 40};
    static const int FLAGS[] = {0, 0, MSG_PEEK, MSG_TRUNC, MSG_OOB, MSG_WAITALL, MSG_CMSG_CLOEXEC, MSG_PEEK | MSG_OOB};
    char bytes[1000] = {0};
    long control[32] = {0};
    Address from = {0};
    struct iovec vector = {bytes, PICK(SIZES, size)};
    struct msghdr message = {&from, sizeof from.local, &vector, 1, control, PICK(ROOMS, room)};
    int flags = PICK(FLAGS, choice);
    // Urgent data on Unix sockets is optional.
    if (kind != TCP && flags & MSG_OOB) flags = kind == UDP ? MSG_ERRQUEUE : 0;
    if (flags == MSG_ERRQUEUE) message.msg_controllen = sizeof control;
    printf(" receive %zu, flags %#x, room %zu", vector.iov_len, flags, message.msg_controllen);
    long count = show(recvmsg(slots[slot], &message, flags));
    if (count < 0) return;
    from.length = message.msg_namelen;
    // What comes with the end of a stream differs between versions.
    if (count == 0 && (kind == TCP || kind == STREAM)) return;
    printf(" '%.12s' flags %#x", bytes, message.msg_flags), show_address(&from);
    for (struct cmsghdr *it = CMSG_FIRSTHDR(&message); it; it = CMSG_NXTHDR(&message, it)) {
        // A machine does not describe the packet that has brought an error.
        if (flags != MSG_ERRQUEUE || it->cmsg_type == IP_RECVERR || it->cmsg_type == IPV6_RECVERR) show_control(it);
    }
}

static void show_option(int slot, Option option) {
    int value = 0;
    socklen_t length = sizeof value;
    printf(" get %s", option.text);
    if (show(getsockopt(slots[slot], option.level, option.name, &value, &length)) == 0) printf(" %d", value);
}

static void run_call(int call, int slot, int a, int b, int c) {
    static const int VALUES[] = {1, 1, 0, 2, 1, 4, 300, -1};
    int descriptor = slots[slot], number = 0;
    Address address = {.length = sizeof address.local};
    Option option = kind == UDP ? PICK(OF_UDP, a) : is_unix() ? PICK(OF_UNIX, a) : PICK(OF_TCP, a);
    printf("%d:", slot);
    if (descriptor < 0) return create(slot, a, b);
    switch (kind == PORTS ? 9 + call % 5 : call % 24) {
    case 0 ... 4: return send_message(slot, a, b, c);
    case 5 ... 8: return receive_message(slot, a, b, c);
    case 9 ... 10: return use_address(slot, "bind", a, b % 3);
    case 11:
        if (may_be(slot, 'l')) printf(" listen %d", a % 3), show(listen(descriptor, a % 3));
        return;
    case 12: return create(slot, a, b);
    case 13:
        printf(" getsockname");
        if (show(getsockname(descriptor, &address.any, &address.length)) == 0) show_address(&address);
        address.length = sizeof address.local;
        printf(" getpeername");
        if (show(getpeername(descriptor, &address.any, &address.length)) == 0) show_address(&address);
        return;
    case 14 ... 15: return use_address(slot, "connect", a, b % 4 == 3);
    case 16: return accept_into(slot, a % SLOTS);
    case 17: printf(" shutdown %d", a % 3), show(shutdown(descriptor, a % 3)), has_shut_down |= a % 3 != SHUT_WR; return;
    case 18:
        if (a % 3 == 1) setsockopt(descriptor, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0}, sizeof(struct linger));
        printf(" close%s", a % 3 == 1 ? " with SO_LINGER" : ""), close(descriptor), slots[slot] = -1;
        return;
    case 19 ... 20:
        // Linux notes the interface when a datagram arrives, and only if it is wanted then.
        if (kind == UDP && poll(&(struct pollfd){descriptor, POLLIN}, 1, 0)) return;
        printf(" set %s to %d", option.text, PICK(VALUES, b));
        show(set(descriptor, option.level, option.name, option.name == SO_RCVLOWAT && b % 8 == 7 ? 0 : PICK(VALUES, b)));
        // Linux wakes nobody for some of these changes.
        earlier[slot] = -1;
        return show_option(slot, option);
    case 21: return show_option(slot, PICK(FACTS, a));
    case 22:
        printf(" FIONREAD");
        if (show(ioctl(descriptor, FIONREAD, &number)) == 0) printf(" %d", number);
        if (kind == TCP) printf(" sockatmark"), show(sockatmark(descriptor));
        return;
    default:
        if (a % 3) return accept_into(slot, b % SLOTS);
        printf(" disconnect"), show(connect(descriptor, &address.any, sizeof address.any));
    }
}

// Shows the events of each socket, and `!` if it became readable or writable without an edge.
static void show_events(int actor) {
    struct epoll_event events[SLOTS];
    struct pollfd all[SLOTS];
    int reported = 0;
    for (int count = epoll_wait(edges, events, SLOTS, 0); count > 0;) reported |= 1 << events[--count].data.u32;
    for (int slot = 0; slot < SLOTS; slot++) all[slot] = (struct pollfd){slots[slot], POLLIN | POLLOUT | POLLPRI | POLLRDHUP};
    poll(all, SLOTS, 0);
    printf(" |");
    for (int slot = 0; slot < SLOTS; slot++) {
        int is_news = slot != actor && all[slot].revents & ~earlier[slot] & (POLLIN | POLLOUT);
        printf(" %x%s", all[slot].revents, is_news && !(reported >> slot & 1) ? "!" : "");
        earlier[slot] = all[slot].revents;
    }
    printf("\n");
}

// Most sequences begin with a listener or a receiver in slot 0, and a connection from 1 to 2.
static void prepare(int variant) {
    if (kind == PORTS || variant % 5 == 0) return;
    create(0, variant, variant / 8), create(1, variant / 2, 0);
    use_address(0, "bind", variant / 16 % 2, 0);
    if (kind == UDP || kind == DATAGRAMS) use_address(1, "bind", 0, 1);
    else may_be(0, 'l'), listen(slots[0], 1);
    use_address(1, "connect", 0, 0), accept_into(0, 2), show_events(0);
}

static int is_free(int number) {
    int free = 1;
    for (int style = SOCK_STREAM; style <= SOCK_DGRAM; style++) {
        int descriptor = socket(AF_INET6, style, 0);
        struct sockaddr_in6 any = {AF_INET6, htons(number)};
        free &= bind(descriptor, (void *)&any, sizeof any) == 0;
        close(descriptor);
    }
    return free;
}

// Where it is allowed, the real kernel gives the test a network of its own.
static void isolate(void) {
    cpu_set_t one;
    CPU_ZERO(&one);
    CPU_SET(sched_getcpu(), &one);
    sched_setaffinity(0, sizeof one, &one);
    if (unshare(CLONE_NEWNET) && unshare(CLONE_NEWUSER | CLONE_NEWNET)) return;
    struct ifreq request = {.ifr_name = "lo", .ifr_flags = IFF_UP};
    ioctl(socket(AF_INET, SOCK_DGRAM, 0), SIOCSIFFLAGS, &request);
}

int main(int count, char **arguments) {
    FILE *input = fopen(arguments[1], "r");
    if (count > 2) isolate();
    dup2(open("/dev/null", O_RDONLY), 0);
    edges = epoll_create1(0);
    for (char line[4096]; fgets(line, sizeof line, input); puts("end")) {
        int numbers[5], used, variant;
        char *rest = line;
        sscanf(rest, "%d %d%n", &kind, &variant, &used), rest += used;
        kind = PICK(KINDS, kind), sent = has_shut_down = 0;
        do port += 2;
        while (port < 32000 && !(is_free(port) && is_free(port + 1)));
        if (port >= 32000) return puts("no ports are free"), 1;
        memset(slots, -1, sizeof slots);
        printf("kind %d\n", kind), prepare(variant);
        while (sscanf(rest, "%d %d %d %d %d%n", numbers, numbers + 1, numbers + 2, numbers + 3, numbers + 4, &used) == 5) {
            static const int ACTORS[] = {1, 2, 0, 1, 2, 0, 3};
            int slot = PICK(ACTORS, numbers[1]);
            run_call(numbers[0], slot, numbers[2], numbers[3], numbers[4]), show_events(slot), rest += used;
        }
        for (int slot = 0; slot < SLOTS; slot++) close(slots[slot]);
    }
}
