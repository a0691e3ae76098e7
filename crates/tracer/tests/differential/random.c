// `random SEED` makes a seeded sequence of calls, and prints each result. Calls pick any of the
// open descriptors, so most errors come up too. No call waits for more than a few milliseconds.
#include "common.h"

#define SLOTS 8
#define CALLS 400

static uint64_t state;
static int fds[SLOTS], caught[65], epoll;
static char bytes[6000];
static timer_t timer;

static int below(int bound) {
  state = state * 6364136223846793005u + 1442695040888963407u;
  return (state >> 33) % bound;
}
static const char *any_name(void) { return (const char *[]){"a", "b", "c", "d", "d/a", "d/b"}[below(6)]; }
static int any_signal(void) { return (int[]){SIGUSR1, SIGUSR2, SIGRTMIN}[below(3)]; }
static void count_signal(int signal) { caught[signal]++; }

// Puts a new descriptor into any slot, and closes what was there.
static int keep(int fd) {
  int *slot = &fds[below(SLOTS)];
  if (fd < 0) return -1;
  close(*slot), *slot = fd;
  return 0;
}
static int keep_pair(int result, int pair[2]) { return result < 0 ? -1 : keep(pair[0]) + keep(pair[1]); }

// A blocking socket that gives up after a millisecond.
static int impatient(int fd) {
  setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){0, 1000}, sizeof(struct timeval));
  setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &(struct timeval){0, 1000}, sizeof(struct timeval));
  return fd;
}

// Two connected sockets on loopback.
static int inet_pair(int type, int pair[2]) {
  struct sockaddr_in address = {AF_INET, 0, {htonl(INADDR_LOOPBACK)}};
  socklen_t length = sizeof address;
  int server = socket(AF_INET, type, 0), client = socket(AF_INET, type, 0);
  bind(server, (void *)&address, length), getsockname(server, (void *)&address, &length), listen(server, 1);
  if (connect(client, (void *)&address, length) < 0) return -1;
  if (type == SOCK_STREAM) {
    pair[0] = accept(server, 0, 0), close(server);
  } else {
    getsockname(client, (void *)&address, &length), connect(pair[0] = server, (void *)&address, length);
  }
  setsockopt(client, IPPROTO_TCP, 1, &(int){1}, sizeof(int)), setsockopt(pair[0], IPPROTO_TCP, 1, &(int){1}, sizeof(int)); // TCP_NODELAY
  impatient(pair[0]), pair[1] = impatient(client);
  return 0;
}

static long size_and_links(int fd) {
  struct stat file;
  return fstat(fd, &file) < 0 ? -1 : S_ISREG(file.st_mode) ? file.st_size * 10 + file.st_nlink : 0;
}

// All eventfds, timerfds and signalfds of a machine have one inode, so other programs would meet their locks.
static int lock_file(int fd, int operation) { return size_and_links(fd) > 0 ? flock(fd, LOCK_NB | operation) : 0; }

static long select_one(int fd) {
  fd_set sets[3];
  for (int set = 0; set < 3; set++) { FD_ZERO(&sets[set]); if (below(2)) FD_SET(fd, &sets[set]); }
  int ready = select(fd + 1, &sets[0], &sets[1], &sets[2], &(struct timeval){0, below(2) * 1000});
  return ready < 0 ? -1 : ready * 1000 + FD_ISSET(fd, &sets[0]) * 100 + FD_ISSET(fd, &sets[1]) * 10 + FD_ISSET(fd, &sets[2]);
}

// A timer is disarmed, an hour away, or waited for, so that the machine's speed does not matter.
static struct itimerspec any_setting(void) { return (struct itimerspec[]){{0}, *EVERY(3600500), *AFTER(1)}[below(3)]; }
static void let_expire(struct itimerspec setting) {
  for (struct timespec left = *SPAN(3); setting.it_value.tv_nsec == MS && nanosleep(&left, &left);) {}
}

static void file_call(int fd) {
  const char *name = any_name(), *other = any_name();
  int flags = (int[]){O_RDONLY, O_RDWR | O_CREAT, O_WRONLY | O_CREAT | O_TRUNC, O_RDWR | O_APPEND | O_DSYNC}[below(4)];
  int length = below(sizeof bytes), offset = below(9000);
  switch (below(13)) {
  case 0: case 1: SHOW(keep(open(name, flags, 0600))); break;
  case 2: SHOW(pwrite(fd, bytes, length, offset)); break;
  case 3: SHOW(pread(fd, bytes, length, offset)); break;
  case 4: SHOW(ftruncate(fd, offset)); break;
  case 5: SHOW(below(2) ? fsync(fd) : fdatasync(fd)); break;
  case 6: SHOW(rename(name, other)); break;
  case 7: SHOW(below(2) ? unlink(name) : rmdir(name)); break;
  case 8: SHOW(below(2) ? mkdir(name, 0700) : link(name, other)); break;
  case 9: SHOW(size_and_links(fd)); break;
  case 10: SHOW(lock_file(fd, below(2) ? LOCK_EX : LOCK_UN)); break;
  case 11: SHOW(keep(dup(fd))); break;
  case 12: SHOW(truncate(name, offset)); break;
  }
}

static void socket_call(int fd) {
  int pair[2], length = below(3) ? below(200) : 8, type = below(2) ? SOCK_STREAM : SOCK_DGRAM;
  struct pollfd watched = {fd, below(2) ? POLLIN : POLLIN | POLLOUT | POLLRDHUP, 99};
  struct epoll_event event = {EPOLLIN | (below(2) ? EPOLLET : 0)}, events[SLOTS * 2];
  switch (below(15)) {
  case 0: SHOW(keep_pair(inet_pair(type, pair), pair)); break;
  case 1: SHOW(keep_pair(below(2) ? pipe2(pair, O_NONBLOCK) : socketpair(AF_UNIX, type | SOCK_NONBLOCK, 0, pair), pair)); break;
  case 2: case 3: SHOW(write(fd, bytes, length)); break;
  case 4: case 5: SHOW(read(fd, bytes, length)); break;
  case 6: SHOW(send(fd, bytes, length, below(2) ? MSG_DONTWAIT : 0)); break;
  case 7: SHOW(recv(fd, bytes, length, (int[]){MSG_PEEK, MSG_WAITALL, MSG_DONTWAIT}[below(3)])); break;
  case 8: SHOW(shutdown(fd, below(3))); break;
  case 9: SHOW(poll(&watched, 1, below(2)) * 100000 + watched.revents); break;
  case 10: SHOW(select_one(fd)); break;
  case 11: SHOW(epoll_ctl(epoll, below(4) ? EPOLL_CTL_ADD : EPOLL_CTL_DEL, fd, &event)); break;
  case 12: SHOW(epoll_wait(epoll, events, SLOTS * 2, below(2))); break;
  case 13: SHOW(accept(fd, 0, 0)); break;
  case 14: SHOW(keep(eventfd(below(2), EFD_NONBLOCK))); break;
  }
}

static void timer_call(int fd) {
  struct itimerspec setting = any_setting(), old = {0};
  switch (below(5)) {
  case 0: SHOW(keep(timerfd_create(below(2) ? CLOCK_REALTIME : CLOCK_MONOTONIC, TFD_NONBLOCK))); break;
  case 1: case 2: SHOW(timerfd_settime(fd, 0, &setting, &old)), let_expire(setting); break;
  case 3: SHOW(timerfd_gettime(fd, &old)); break;
  case 4: SHOW(timer_settime(timer, 0, &setting, &old)), let_expire(setting); break;
  }
  SHOW(old.it_interval.tv_sec * 100 + old.it_value.tv_sec / 1000);
}

static void signal_call(void) {
  int signal = any_signal();
  switch (below(7)) {
  case 0: SHOW(sigprocmask(below(2) ? SIG_BLOCK : SIG_UNBLOCK, only(signal), 0)); break;
  case 1: case 2: SHOW(below(2) ? raise(signal) : kill(getpid(), signal)); break;
  case 3: SHOW(sigtimedwait(only(signal), 0, SPAN(1))); break;
  case 4: SHOW(ppoll(0, 0, SPAN(1), only(signal))); break;
  case 5: SHOW(keep(signalfd(-1, only(signal), SFD_NONBLOCK))); break;
  case 6: SHOW(caught[SIGUSR1] + 100 * caught[SIGUSR2] + 10000 * caught[SIGRTMIN] + 1000000 * caught[SIGALRM]); break;
  }
}

int main(int argc, char **argv) {
  state = atol(argv[1]), epoll = epoll_create(1);
  signal(SIGPIPE, SIG_IGN);
  for (int *caught = (int[]){SIGUSR1, SIGUSR2, SIGRTMIN, SIGALRM, 0}; *caught; caught++) signal(*caught, count_signal);
  timer_create(CLOCK_MONOTONIC, 0, &timer);
  for (int slot = 0; slot < SLOTS; slot++) fds[slot] = open("c", O_RDWR | O_CREAT, 0600);
  for (int call = 0; call < CALLS; call++) {
    int fd = fds[below(SLOTS)], kind = below(10);
    kind < 3 ? file_call(fd) : kind < 7 ? socket_call(fd) : kind < 8 ? timer_call(fd) : signal_call();
  }
  dprintf(1, "done\n");
}
