// Gives out ids over HTTP: `ids IP PORT FOLDER MODE [UPSTREAM_IP]`.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

static const char *mode;
static struct sockaddr_in upstream;
static long counter;
static int is_locked;

static int is(const char *name) { return !strcmp(mode, name); }

// Its first instruction is one that virtual time emulates.
#ifdef __aarch64__
void read_cycles(void) { __asm__ volatile("mrs x0, cntvct_el0" ::: "x0"); }
#else
__attribute__((naked)) void read_cycles(void) { __asm__("rdtsc; ret"); }
#endif

void lock(void) {
    while (__atomic_exchange_n(&is_locked, 1, __ATOMIC_ACQUIRE)) usleep(1000);
}

// Each of these lets its lock go between the read and the write.
long next_by_spin_lock(void) {
    lock();
    long id = counter + 1;
    __atomic_fetch_sub(&is_locked, 1, __ATOMIC_RELEASE);
    lock();
    counter = id;
    __atomic_fetch_sub(&is_locked, 1, __ATOMIC_RELEASE);
    return id;
}

static void lock_file(int file, short type) {
    while (fcntl(file, F_OFD_SETLK, &(struct flock){.l_type = type})) usleep(1000);
}

static long next_by_file_lock(int file) {
    lock_file(file, F_WRLCK);
    long id = counter + 1;
    lock_file(file, F_UNLCK);
    lock_file(file, F_WRLCK);
    counter = id;
    lock_file(file, F_UNLCK);
    return id;
}

// Gives the last id again if the reply is lost.
static long next_from_upstream(void) {
    char reply[99] = "";
    int link = socket(AF_INET, SOCK_STREAM, 0);
    if (!connect(link, (void *)&upstream, sizeof upstream) && write(link, "?", 1) > 0 && read(link, reply, 98) > 0)
        counter = atol(strrchr(reply, '\n') + 1);
    close(link);
    return counter;
}

static void *serve(void *argument) {
    int socket = (long)argument, file = open("lock", O_RDWR | O_CREAT, 0600);
    for (char text[999]; read(socket, text, sizeof text) > 0;) {
        read_cycles();
        long id = is("file") ? next_by_file_lock(file) : is("proxy") ? next_from_upstream() : next_by_spin_lock();
        dprintf(socket, "HTTP/1.1 200 X\r\nContent-Length: %d\r\n\r\n%ld", sprintf(text, "%ld", id), id);
    }
    close(socket), close(file);
    return NULL;
}

int main(int count, char **arguments) {
    if (count < 5 || chdir(arguments[3])) return 2;
    mode = arguments[4];
    // When the worker dies, its parent either exits or does nothing.
    if ((is("exits") || is("idles")) && fork()) return wait(NULL), is("exits") || pause();
    counter = time(NULL) % 1000 * 1000;
    struct sockaddr_in address = {AF_INET, htons(atoi(arguments[2])), {inet_addr(arguments[1])}, {0}};
    upstream = address;
    if (count > 5) upstream.sin_addr.s_addr = inet_addr(arguments[5]);
    int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (bind(listener, (void *)&address, sizeof address) || listen(listener, 128)) return 2;
    for (pthread_t thread;; pthread_detach(thread)) pthread_create(&thread, NULL, serve, (void *)(long)accept(listener, 0, 0));
}
