// Registers over HTTP, with a thread for each connection: `store IP PORT FOLDER BUG`.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const char *bug;
static long values[256], cache[256];
static int file, is_stuck;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static int has(const char *name) { return !strcmp(bug, name); }

// The bug `race`: a write between the read of `value` and this call is hidden by the old value.
void fill_cache(long key, long value) { cache[key] = value; }

static long get(long key) {
    pthread_mutex_lock(&lock);
    long value = cache[key] ? cache[key] : values[key];
    int is_new = !cache[key];
    pthread_mutex_unlock(&lock);
    if (is_new && has("race")) fill_cache(key, value);
    return value;
}

static void put(long key, long value) {
    while (is_stuck) close(open("data", O_RDONLY));
    pthread_mutex_lock(&lock);
    values[key] = value, cache[key] = 0;
    if (has("rewrite") && ftruncate(file, 1)) abort();
    if (pwrite(file, values, sizeof values, 1) < 0 || fsync(file)) abort();
    pthread_mutex_unlock(&lock);
}

static void *serve(void *argument) {
    int socket = (long)argument;
    for (char text[999]; read(socket, memset(text, 0, sizeof text), sizeof text - 1) > 0;) {
        char body[32] = "";
        long key, value;
        // By the wall clock, keys have a prefix that ends with a dash.
        char *path = strchr(text, '/') + 1, *dash = memrchr(path, '-', strcspn(path, " "));
        if (sscanf(dash ? dash + 1 : path, "%ld/%ld", &key, &value) == 2) put(key, value + 1);
        else if ((value = get(key))) sprintf(body, "%ld", value - 1);
        dprintf(socket, "HTTP/1.1 %d X\r\nContent-Length: %zu\r\n\r\n%s", *body || *text == 'P' ? 200 : 404, strlen(body), body);
    }
    close(socket);
    return NULL;
}

int main(int count, char **arguments) {
    if (count != 5 || chdir(arguments[3])) return 2;
    bug = arguments[4];
    char magic = 0;
    if ((file = open("data", O_RDWR)) < 0) {
        file = open("data", O_RDWR | O_CREAT, 0600);
        if (write(file, "!", 1) < 0 || fsync(file)) return 2;
    } else if (read(file, &magic, 1) < 1 && has("header")) {
        return puts("the header is missing"), 1;
    } else {
        is_stuck = read(file, values, sizeof values) > 0 && has("spin");
    }
    // Go asks for Multipath TCP.
    int listener = socket(AF_INET, SOCK_STREAM, IPPROTO_MPTCP), on = 1;
    if (listener < 0) listener = socket(AF_INET, SOCK_STREAM, 0);
    struct sockaddr_in address = {AF_INET, htons(atoi(arguments[2])), {inet_addr(arguments[1])}, {0}};
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (bind(listener, (void *)&address, sizeof address) || listen(listener, 128)) return 2;
    for (pthread_t thread;; pthread_detach(thread)) pthread_create(&thread, NULL, serve, (void *)(long)accept(listener, 0, 0));
}
