// The service of stock.go, with a thread for each connection.
#include <cstdio>
#include <mutex>
#include <netinet/in.h>
#include <string>
#include <thread>

static std::string bug;
static std::mutex stock, accounts[2];
static bool is_sold[1 << 16];
static int balances[2];

static bool reserve(int item) {
    std::unique_lock guard(stock, std::defer_lock);
    if (bug != "unlocked") guard.lock();
    if (is_sold[item]) return false;
    if (bug == "two-halves" || bug == "logged") {
        guard.unlock();
        if (bug == "logged") fputs("the item is in stock\n", stderr);
        guard.lock();
    }
    return is_sold[item] = true;
}

static bool transfer(int from) {
    int first = bug.find("deadlock") == 0 ? from : 0;
    std::lock_guard one(accounts[first]);
    if (bug == "deadlock-logged") fputs("a transfer begins\n", stderr);
    std::lock_guard other(accounts[1 - first]);
    balances[from]--;
    balances[1 - from]++;
    return true;
}

static void serve(int connection) {
    FILE *lines = fdopen(connection, "r");
    char action[16];
    for (int number; fscanf(lines, "%15s %d", action, &number) == 2;) {
        bool answer = action[0] == 'r' ? reserve(number) : transfer(number);
        dprintf(connection, answer ? "true\n" : "false\n");
    }
}

int main(int, char **arguments) {
    bug = arguments[1];
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    sockaddr_in address{AF_INET, htons(8080), {}, {}};
    if (bind(listener, (sockaddr *)&address, sizeof address) || listen(listener, 16)) return 1;
    for (;;) std::thread(serve, accept(listener, nullptr, nullptr)).detach();
}
