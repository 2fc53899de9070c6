// Usage: cpg NODES COUNT WINDOW
//
// Sends COUNT messages of 64 bytes through corosync, of which at most WINDOW are not yet delivered.
// Prints the deliveries per second, and a hash of their order.

#include <corosync/cpg.h>
#include <err.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { NODES_MAX = 32, ATTEMPTS_MAX = 500 };

static unsigned long delivered_from[NODES_MAX + 1], delivered, hash, members;
static double first_delivery;

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

static void on_message(cpg_handle_t handle, const struct cpg_name *group, uint32_t node, uint32_t pid,
                       void *message, size_t size) {
    uint64_t sequence;
    memcpy(&sequence, message, sizeof sequence);
    if (node > NODES_MAX || sequence != delivered_from[node]++) errx(1, "a message is missing or repeated");

    if (delivered++ == 0) first_delivery = now();
    hash = hash * 1000003 + node;
}

static void on_view(cpg_handle_t handle, const struct cpg_name *group, const struct cpg_address *all, size_t size,
                    const struct cpg_address *left, size_t lefts, const struct cpg_address *joined, size_t joins) {
    if (size > members) members = size;
}

// Returns 0 if the call has to be repeated.
static int accepted(cs_error_t result) {
    if (result != CS_OK && result != CS_ERR_TRY_AGAIN) errx(1, "corosync has returned error %d", result);
    return result == CS_OK;
}

static cpg_handle_t join(void) {
    cpg_handle_t handle;
    cpg_callbacks_t callbacks = {on_message, on_view};
    for (int attempt = 0; cpg_initialize(&handle, &callbacks) != CS_OK; attempt++) {
        if (attempt == ATTEMPTS_MAX) errx(1, "corosync has not started");
        poll(NULL, 0, 20);
    }

    struct cpg_name group = {5, "bench"};
    while (!accepted(cpg_join(handle, &group))) poll(NULL, 0, 20);
    return handle;
}

int main(int argc, char **argv) {
    if (argc != 4) errx(2, "use: cpg NODES COUNT WINDOW");
    unsigned long nodes = atol(argv[1]), count = atol(argv[2]), window = atol(argv[3]);

    cpg_handle_t handle = join();
    unsigned me;
    struct pollfd events = {.events = POLLIN};
    while (!accepted(cpg_local_get(handle, &me))) poll(NULL, 0, 20);
    accepted(cpg_fd_get(handle, &events.fd));

    for (uint64_t sent = 0; delivered < nodes * count;) {
        int is_refused = 0;
        while (members == nodes && sent < count && sent < delivered_from[me] + window && !is_refused) {
            uint64_t message[8] = {sent};
            struct iovec part = {message, sizeof message};
            is_refused = !accepted(cpg_mcast_joined(handle, CPG_TYPE_AGREED, &part, 1));
            if (!is_refused) sent++;
        }

        poll(&events, 1, is_refused ? 1 : 100);
        accepted(cpg_dispatch(handle, CS_DISPATCH_ALL));
    }

    printf("%f %lx\n", delivered / (now() - first_delivery), hash);
}
