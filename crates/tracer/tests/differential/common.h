// What both programs of the differential test share.
#define _GNU_SOURCE
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <linux/futex.h>
#include <mqueue.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <semaphore.h>
#include <signal.h>
#include <spawn.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/msg.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <sys/select.h>
#include <sys/sem.h>
#include <sys/sendfile.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <sys/timex.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <termios.h>
#include <time.h>
#include <unistd.h>

#define MS 1000000L
#define SPAN(ms) (&(struct timespec){(ms) / 1000, (ms) % 1000 * MS})
#define EVERY(ms) (&(struct itimerspec){*SPAN(ms), *SPAN(ms)})
#define AFTER(ms) (&(struct itimerspec){{0, 0}, *SPAN(ms)})

// Prints an expression with its value, or with its error if it is -1.
#define SHOW(expression) show(#expression, (long)(expression))

static long show(const char *text, long value) {
  if (value == -1) dprintf(1, "%s: %s\n", text, strerror(errno));
  else dprintf(1, "%s = %ld\n", text, value);
  return value;
}

static sigset_t *only(int signal) {
  static sigset_t sets[65];
  sigemptyset(&sets[signal]);
  if (signal) sigaddset(&sets[signal], signal);
  return &sets[signal];
}
