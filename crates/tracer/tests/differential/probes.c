// `probes NAME` runs one function and prints what it observes; `probes list` names them all.
// Only lower bounds of durations are printed, because a real machine may be late.
#include "common.h"
#include "processor.h"

#define PROBE(name) \
  static void name(void); \
  __attribute__((constructor)) static void add_##name(void) { probes[count++] = (struct probe){#name, name}; } \
  static void name(void)
#define CHILD(...) ({ pid_t pid = fork(); if (!pid) { __VA_ARGS__; _exit(0); } pid; })
#define PAGE getpagesize()
#define FUTEX(word, op, value, timeout, word2, value3) syscall(SYS_futex, word, op, value, timeout, word2, value3)

static struct probe { const char *name; void (*run)(void); } probes[100];
static int count, ends[2], word;
static volatile int caught;
static char buffer[1 << 20];
static pthread_t thread;
static siginfo_t info;

static long millis(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000 + now.tv_nsec / MS;
}
static struct timespec *in(clockid_t clock, long ms) {
  static struct timespec at;
  clock_gettime(clock, &at);
  at.tv_nsec += ms * MS, at.tv_sec += at.tv_nsec / 1000000000, at.tv_nsec %= 1000000000;
  return &at;
}
static void count_signal(int signal) { caught++; }
static void feed_pipe(int signal) { if (++caught == 3) write(ends[1], "x", 1); }
static void handle(int signal, void (*handler)(int), int flags) {
  sigaction(signal, &(struct sigaction){.sa_handler = handler, .sa_flags = flags}, 0);
}
static void alarms(void (*handler)(int), int flags) { caught = 0, handle(SIGALRM, handler, flags), ualarm(15000, 15000); }
static int status_of(pid_t pid) { int status = -2; while (waitpid(pid, &status, 0) < 0 && errno == EINTR); return status; }
static void *sleep_long(void *unused) { sleep(1000); }
static void *shared_page(void) { return mmap(0, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0); }

// Processes

PROBE(exit_with_sleeping_threads) {
  SHOW(status_of(CHILD(pthread_create(&thread, 0, sleep_long, 0); usleep(2000); exit(3))));
}
PROBE(threaded_child_is_killed) {
  for (int *signal = (int[]){SIGKILL, SIGTERM, 0}; *signal; signal++) {
    pid_t child = CHILD(pthread_create(&thread, 0, sleep_long, 0); pause());
    usleep(10000), kill(child, *signal);
    SHOW(status_of(child));
  }
}
static void *crash(void *unused) { *(volatile int *)0 = 1; }
static void *kill_self(void *unused) { kill(getpid(), SIGKILL); }
PROBE(a_thread_ends_its_process) {
  SHOW(status_of(CHILD(pthread_create(&thread, 0, crash, 0); pause())) & 127);
  SHOW(status_of(CHILD(pthread_create(&thread, 0, kill_self, 0); pause())));
  SHOW(status_of(CHILD(pthread_create(&thread, 0, sleep_long, 0); abort())) & 127);
}
static void *outlive_main(void *unused) { usleep(10000); SHOW(read(ends[0], buffer, 9)); exit(5); }
PROBE(main_thread_exits_first) {
  pipe(ends);
  pid_t child = CHILD(pthread_create(&thread, 0, outlive_main, 0); pthread_exit(0));
  usleep(30000), write(ends[1], "abc", 3);
  SHOW(status_of(child));
}
static void *exec_shell(void *unused) { execl("/bin/sh", "sh", "-c", "sleep 0.01; exit 6", NULL); }
PROBE(exec_with_threads) {
  SHOW(status_of(CHILD(pthread_create(&thread, 0, sleep_long, 0); usleep(2000); exec_shell(0))));
  SHOW(status_of(CHILD(pthread_create(&thread, 0, exec_shell, 0); pause())));
  pthread_create(&thread, 0, sleep_long, 0);
  SHOW(execl("/no/such/program", "x", NULL));
}
PROBE(spawn) {
  pid_t child;
  SHOW(posix_spawn(&child, "/no/such/program", 0, 0, (char *[]){"x", 0}, 0));
  SHOW(system("exit 2"));
  SHOW(system("seq 100000 | cat | tail -n 1"));
  SHOW(system("yes | head -n 1; timeout 0.02 sleep 100"));
}
PROBE(waiting_for_children) {
  SHOW(wait(0));
  pid_t child = CHILD(usleep(20000); _exit(7));
  SHOW(waitpid(child, 0, WNOHANG));
  SHOW(waitid(P_PID, child, &info, WEXITED | WNOWAIT));
  SHOW(info.si_pid == child && info.si_status == 7);
  SHOW(waitid(P_ALL, 0, 0, WEXITED));
  signal(SIGCHLD, SIG_IGN), CHILD(usleep(5000));
  SHOW(wait(0));
}
PROBE(pidfd) {
  int fd = syscall(SYS_pidfd_open, CHILD(pause()), 0);
  SHOW(poll(&(struct pollfd){fd, POLLIN}, 1, 5));
  SHOW(syscall(SYS_pidfd_send_signal, fd, SIGTERM, 0, 0));
  SHOW(poll(&(struct pollfd){fd, POLLIN}, 1, -1));
}
PROBE(stop_and_continue) {
  volatile int *ticks = shared_page();
  int status;
  pid_t child = CHILD(pthread_create(&thread, 0, sleep_long, 0); for (;;) ++*ticks, usleep(1000));
  usleep(10000), kill(child, SIGSTOP);
  SHOW(waitpid(child, &status, WUNTRACED) == child && WIFSTOPPED(status));
  int before = *ticks;
  usleep(20000);
  SHOW(*ticks - before);
  kill(child, SIGCONT);
  SHOW(waitpid(child, &status, WCONTINUED) == child && WIFCONTINUED(status));
  while (*ticks == before) usleep(1000);
  kill(child, SIGSTOP), usleep(5000), kill(child, SIGKILL);
  SHOW(status_of(child));
}
PROBE(orphans) {
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  for (int *signal = (int[]){SIGKILL, SIGTERM, 0}; *signal; signal++) {
    int status;
    status_of(CHILD(CHILD(prctl(PR_SET_PDEATHSIG, *signal); pause()); usleep(20000)));
    SHOW(wait(&status) > 0 ? status : -1);
  }
}
PROBE(signal_to_a_group) {
  pid_t child = CHILD(setpgid(0, 0); status_of(CHILD(pause())));
  usleep(20000), kill(-child, SIGTERM);
  SHOW(status_of(child));
  child = CHILD(setpgid(0, 0); CHILD(pause()); kill(0, SIGKILL));
  SHOW(status_of(child));
}

// Signals

PROBE(handlers_restart_or_interrupt) {
  pipe(ends);
  alarms(feed_pipe, 0);
  SHOW(read(ends[0], buffer, 1));
  alarms(feed_pipe, SA_RESTART);
  SHOW(read(ends[0], buffer, 1));
  alarms(count_signal, SA_RESTART);
  SHOW(poll(0, 0, 5000));
  SHOW(select(0, 0, 0, 0, 0));
  SHOW(epoll_wait(epoll_create(1), (void *)buffer, 1, -1));
  SHOW(pause());
  SHOW(sigtimedwait(only(SIGUSR1), 0, SPAN(5000)));
  SHOW(FUTEX(&word, FUTEX_WAIT, 0, SPAN(5000), 0, 0));
  SHOW(status_of(CHILD(usleep(40000))));
  alarms(count_signal, 0);
  SHOW(FUTEX(&word, FUTEX_WAIT, 0, 0, 0, 0));
  SHOW(waitpid(CHILD(usleep(100000)), 0, 0));
}
PROBE(time_that_is_left) {
  struct timespec left = {5, 0};
  struct timeval micros = {5, 0};
  alarms(count_signal, 0);
  SHOW(nanosleep(&left, &left));
  SHOW(left.tv_sec);
  SHOW(sleep_in_select(&micros));
  SHOW(micros.tv_sec);
  SHOW(syscall(SYS_ppoll, 0, 0, &left, 0, 8));
  SHOW(left.tv_sec);
  left.tv_sec = 77;
  SHOW(clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, in(CLOCK_REALTIME, 900), &left));
  SHOW(left.tv_sec);
}
PROBE(ignored_signals_do_not_end_waits) {
  long start = millis();
  alarms(SIG_IGN, 0), CHILD(usleep(5000));
  SHOW(epoll_wait(epoll_create(1), (void *)buffer, 1, 40));
  SHOW(usleep(40000));
  SHOW(select(0, 0, 0, 0, &(struct timeval){0, 40000}));
  SHOW(sigtimedwait(only(SIGUSR1), 0, SPAN(40)));
  SHOW(FUTEX(&word, FUTEX_WAIT, 0, SPAN(40), 0, 0));
  SHOW(millis() - start >= 199);
}
PROBE(temporary_masks) {
  sigprocmask(SIG_BLOCK, only(SIGALRM), 0), alarms(count_signal, 0);
  SHOW(usleep(20000) + caught);
  SHOW(ppoll(0, 0, SPAN(5000), only(0)));
  SHOW(pselect(0, 0, 0, 0, SPAN(5000), only(0)));
  SHOW(epoll_pwait(epoll_create(1), (void *)buffer, 1, 5000, only(0)));
  SHOW(sigsuspend(only(0)));
  SHOW(caught);
  sigprocmask(SIG_UNBLOCK, only(SIGALRM), 0);
  SHOW(ppoll(0, 0, SPAN(40), only(SIGALRM)));
}
static void *send_later(void *unused) { usleep(10000), sigqueue(getpid(), SIGUSR1, (union sigval){42}); }
PROBE(reading_signals) {
  sigprocmask(SIG_BLOCK, only(SIGUSR1), 0);
  pthread_create(&thread, 0, send_later, 0);
  SHOW(sigwaitinfo(only(SIGUSR1), &info) * 100 + info.si_int);
  int fd = signalfd(-1, only(SIGUSR1), 0), epoll = epoll_create(1);
  pthread_create(&thread, 0, send_later, 0);
  SHOW(read(fd, buffer, 999));
  epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &(struct epoll_event){EPOLLIN});
  SHOW(epoll_wait(epoll, (void *)buffer, 1, 5));
  pid_t parent = getpid();
  CHILD(usleep(10000); kill(parent, SIGUSR1));
  SHOW(epoll_wait(epoll, (void *)buffer, 1, 5000));
  SHOW(epoll_wait(epoll, (void *)buffer, 1, 5000));
  SHOW(read(fd, buffer, 999));
}
static void note_thread(int signal) { caught = syscall(SYS_gettid); }
static void *sleep_until_signal(void *unused) { return (void *)(long)usleep(5000000); }
static void *tick(void *unused) { for (;;) usleep(1000); }
PROBE(which_thread_takes_a_signal) {
  void *result;
  pthread_create(&thread, 0, tick, 0), alarms(note_thread, 0);
  SHOW(sleep(5) > 0 && caught == getpid());
  ualarm(0, 0), pthread_create(&thread, 0, sleep_until_signal, 0), usleep(20000);
  pthread_kill(thread, SIGALRM), pthread_join(thread, &result);
  SHOW(result != 0 && caught != getpid());
}

// Waits for descriptors

PROBE(outputs_after_a_timeout) {
  pipe(ends);
  struct pollfd fds[] = {{ends[0], POLLIN, 99}, {-1, POLLIN, 99}};
  struct timeval left = {0, 5000};
  fd_set set;
  SHOW(poll(fds, 2, 5) + fds[0].revents + fds[1].revents);
  FD_ZERO(&set); FD_SET(ends[0], &set);
  SHOW(select(ends[0] + 1, &set, 0, 0, &left) + FD_ISSET(ends[0], &set) + left.tv_usec);
  close(ends[1]); FD_SET(ends[0], &set);
  SHOW(select(ends[0] + 1, 0, 0, &set, &(struct timeval){0, 5000}));
}
PROBE(many_descriptors) {
  static struct pollfd fds[200];
  for (int at = 0; at < 200; at++) fds[at] = (struct pollfd){eventfd(0, 0), POLLIN};
  CHILD(usleep(10000); eventfd_write(fds[150].fd, 1));
  SHOW(poll(fds, 200, 5000) * 100 + fds[150].revents);
}
PROBE(invalid_arguments) {
  struct timespec bad = {0, 1000000000};
  fd_set set;
  pipe(ends); FD_ZERO(&set); FD_SET(40, &set);
  SHOW(nanosleep(&bad, 0));
  SHOW(syscall(SYS_nanosleep, 8, 0));
  SHOW(syscall(SYS_clock_nanosleep, CLOCK_THREAD_CPUTIME_ID, 0, SPAN(1), 0));
  SHOW(syscall(SYS_clock_nanosleep, CLOCK_MONOTONIC_COARSE, 0, SPAN(1), 0));
  SHOW(clock_gettime(99, &bad));
  SHOW(ppoll(0, 0, &bad, 0));
  SHOW(poll((void *)8, 1, 5));
  SHOW(poll(&(struct pollfd){40, POLLIN}, 1, -1));
  SHOW(select(41, &set, 0, 0, 0));
  SHOW(select(-1, 0, 0, 0, 0));
  SHOW(epoll_wait(40, (void *)buffer, 1, -1));
  SHOW(epoll_wait(epoll_create(1), (void *)buffer, 0, -1));
  SHOW(read(ends[1], buffer, 1));
  SHOW(read(ends[0], buffer, 0));
  SHOW(pread(ends[0], buffer, 1, 0));
  SHOW(recv(ends[0], buffer, 1, 0));
  SHOW(read(eventfd(0, 0), buffer, 4));
  SHOW(read(epoll_create(1), buffer, 8));
  SHOW(FUTEX((char *)&word + 1, FUTEX_WAKE, 1, 0, 0, 0));
  SHOW(FUTEX(&word, FUTEX_WAIT, 0, &bad, 0, 0));
  SHOW(FUTEX(&word, FUTEX_WAIT_BITSET, 0, 0, 0, 0));
  SHOW(FUTEX(&word, 77, 0, 0, 0, 0));
  SHOW(getrusage(5, (void *)buffer));
  SHOW(syscall(SYS_times, 1L));
  SHOW(syscall(SYS_times, buffer) > 0);
  SHOW(getrandom(buffer, 1, 64));
  SHOW(sched_getaffinity(0, 3, (void *)buffer));
  SHOW(timerfd_settime(ends[0], 0, AFTER(1), 0));
  SHOW(timerfd_create(99, 0));
  SHOW(syscall(SYS_timer_gettime, 99, buffer));
  SHOW(setitimer(9, &(struct itimerval){0}, 0));
  SHOW(kill(getpid(), 99));
}
PROBE(socket_timeouts) {
  socketpair(AF_UNIX, SOCK_STREAM, 0, ends);
  setsockopt(ends[0], SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){0, 20000}, sizeof(struct timeval));
  setsockopt(ends[0], SOL_SOCKET, SO_SNDTIMEO, &(struct timeval){0, 20000}, sizeof(struct timeval));
  long start = millis();
  SHOW(recv(ends[0], buffer, 1, 0));
  write(ends[1], "abc", 3);
  SHOW(recv(ends[0], buffer, 9, MSG_WAITALL));
  long sent = write(ends[0], buffer, sizeof buffer);
  SHOW(sent > 0 && sent < sizeof buffer);
  SHOW(write(ends[0], buffer, 1));
  SHOW(millis() - start >= 60);
}
static void drain(void) {
  unsigned long sum = 0, length;
  for (close(ends[1]); (length = read(ends[0], buffer, 50000)) > 0;)
    for (int at = 0; at < length; at++) sum = sum * 31 + buffer[at];
  SHOW(sum % 1000003);
}
PROBE(large_blocking_transfers) {
  for (int at = 0; at < sizeof buffer; at++) buffer[at] = at % 251;
  struct iovec parts[] = {{buffer + 7, 300000}, {buffer, 0}, {buffer + 1, 500000}};
  for (int kind = 0; kind < 2; kind++) {
    kind ? socketpair(AF_UNIX, SOCK_STREAM, 0, ends) : pipe(ends);
    pid_t child = CHILD(drain());
    SHOW(write(ends[1], buffer, sizeof buffer));
    SHOW(kind ? sendmsg(ends[1], &(struct msghdr){.msg_iov = parts, .msg_iovlen = 3}, 0) : writev(ends[1], parts, 3));
    close(ends[1]), status_of(child);
  }
  socketpair(AF_UNIX, SOCK_STREAM, 0, ends);
  CHILD(for (int part = 0; part < 3; part++) usleep(3000), write(ends[1], "abc", 3));
  SHOW(recv(ends[0], buffer, 9, MSG_WAITALL));
  pipe(ends), alarms(count_signal, SA_RESTART);
  SHOW(write(ends[1], buffer, sizeof buffer));
}
PROBE(fifos) {
  mkfifo("fifo", 0600);
  CHILD(usleep(10000); write(open("fifo", O_WRONLY), "abc", 3));
  int fd = open("fifo", O_RDONLY);
  SHOW(fcntl(fd, F_GETFL) & O_NONBLOCK);
  SHOW(read(fd, buffer, 9));
  SHOW(read(fd, buffer, 9));
  close(fd);
  pid_t child = CHILD(usleep(10000); _exit(read(open("fifo", O_RDONLY), buffer, 9)));
  SHOW(write(open("fifo", O_WRONLY), "ab", 2));
  SHOW(status_of(child));
}
PROBE(file_locks) {
  struct flock whole = {F_WRLCK};
  int fd = open("lock", O_RDWR | O_CREAT, 0600);
  flock(fd, LOCK_EX), fcntl(fd, F_SETLK, &whole);
  pid_t first = CHILD(close(fd); _exit(flock(open("lock", O_RDWR), LOCK_EX)));
  pid_t second = CHILD(close(fd); _exit(fcntl(open("lock", O_RDWR), F_SETLKW, &whole)));
  usleep(20000);
  SHOW(waitpid(-1, 0, WNOHANG));
  close(fd);
  SHOW(status_of(first) + status_of(second));
}
PROBE(system_v) {
  int semaphore = semget(IPC_PRIVATE, 1, 0600), queue = msgget(IPC_PRIVATE, 0600);
  struct { long type; char text[3]; } message = {1};
  SHOW(semtimedop(semaphore, &(struct sembuf){0, -1}, 1, SPAN(10)));
  CHILD(usleep(10000); semop(semaphore, &(struct sembuf){0, 1}, 1); usleep(10000); msgsnd(queue, &message, 3, 0));
  SHOW(semop(semaphore, &(struct sembuf){0, -1}, 1));
  SHOW(msgrcv(queue, &message, 3, 0, 0));
  semctl(semaphore, 0, IPC_RMID), msgctl(queue, IPC_RMID, 0);
}

// Futexes

static void *wait_on_word(void *unused) { return (void *)FUTEX(&word, FUTEX_WAIT_BITSET_PRIVATE, word, 0, 0, 2); }
PROBE(futex_operations) {
  int other = 5;
  for (int waiter = 0; waiter < 4; waiter++) pthread_create(&thread, 0, wait_on_word, 0);
  usleep(30000);
  SHOW(FUTEX(&word, FUTEX_WAIT_PRIVATE, 1, 0, 0, 0));
  SHOW(FUTEX(&word, FUTEX_WAKE_BITSET_PRIVATE, 9, 0, 0, 1));
  SHOW(FUTEX(&word, FUTEX_CMP_REQUEUE_PRIVATE, 1, 2, &other, 1));
  SHOW(FUTEX(&word, FUTEX_CMP_REQUEUE_PRIVATE, 1, 2, &other, 0));
  SHOW(FUTEX(&word, FUTEX_WAKE_OP_PRIVATE, 9, 1, &other, FUTEX_OP(FUTEX_OP_ADD, -2, FUTEX_OP_CMP_GT, 4)));
  SHOW(other);
  SHOW(FUTEX(&other, FUTEX_WAKE_PRIVATE, 9, 0, 0, 0));
  SHOW(FUTEX(&word, FUTEX_WAIT_BITSET | FUTEX_CLOCK_REALTIME, 0, in(CLOCK_REALTIME, 5), 0, -1));
}
PROBE(shared_futexes) {
  int fd = open("semaphore", O_RDWR | O_CREAT, 0600);
  ftruncate(fd, 2 * PAGE);
  sem_t *semaphore = mmap(0, PAGE, PROT_READ | PROT_WRITE, MAP_SHARED, fd, PAGE);
  sem_init(semaphore, 1, 0);
  CHILD(usleep(10000); sem_post(mmap(0, 2 * PAGE, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0) + PAGE); sleep(1));
  long start = millis();
  SHOW(sem_timedwait(semaphore, in(CLOCK_REALTIME, 900)) + (millis() - start) / 800);
  CHILD(FUTEX(&word, FUTEX_WAIT, 0, SPAN(100), 0, 0)), usleep(10000);
  SHOW(FUTEX(&word, FUTEX_WAKE, 1, 0, 0, 0));
}
static pthread_mutex_t *mutex;
static void *hold(void *unused) { pthread_mutex_lock(mutex), usleep(60000), pthread_mutex_unlock(mutex); }
PROBE(robust_and_inheriting_mutexes) {
  for (int inherits = 0; inherits < 2; inherits++) {
    pthread_mutexattr_t kind;
    pthread_mutexattr_init(&kind), pthread_mutexattr_setpshared(&kind, 1), pthread_mutexattr_setrobust(&kind, 1);
    pthread_mutexattr_setprotocol(&kind, inherits ? PTHREAD_PRIO_INHERIT : PTHREAD_PRIO_NONE);
    SHOW(pthread_mutex_init(mutex = shared_page(), &kind));
    pthread_create(&thread, 0, hold, 0), usleep(20000);
    SHOW(pthread_mutex_trylock(mutex));
    SHOW(pthread_mutex_timedlock(mutex, in(CLOCK_REALTIME, 5)));
    SHOW(pthread_mutex_lock(mutex));
    SHOW(pthread_mutex_unlock(mutex));
    CHILD(pthread_mutex_lock(mutex); usleep(50000)), usleep(20000);
    SHOW(pthread_mutex_lock(mutex));
    pthread_mutex_consistent(mutex), pthread_mutex_unlock(mutex);
  }
}

// Timers and clocks

PROBE(timerfds) {
  uint64_t ticks;
  struct itimerspec setting;
  int fd = timerfd_create(CLOCK_REALTIME, 0), copy = dup(fd);
  timerfd_settime(fd, 0, EVERY(10), 0), close(fd), usleep(55000);
  SHOW(read(copy, &ticks, 8) == 8 && ticks >= 5);
  SHOW(status_of(CHILD(_exit(read(copy, &ticks, 8)))));
  SHOW(timerfd_settime(copy, 0, AFTER(5500), &setting) + setting.it_interval.tv_nsec);
  SHOW(timerfd_gettime(copy, &setting) + setting.it_value.tv_sec);
  SHOW(poll(&(struct pollfd){copy, POLLIN}, 1, 0));
  timerfd_settime(copy, TFD_TIMER_ABSTIME, AFTER(1000), 0);
  SHOW(read(copy, &ticks, 8) + ticks);
  timerfd_settime(copy, 0, EVERY(2), 0), close(copy);
  dup2(eventfd(0, EFD_NONBLOCK), copy), usleep(10000);
  SHOW(read(copy, &ticks, 8));
}
static void notified(union sigval value) { write(ends[1], "abcdef", value.sival_int); }
PROBE(posix_timers) {
  timer_t timer;
  struct itimerspec setting;
  sigprocmask(SIG_BLOCK, only(SIGRTMIN), 0);
  timer_create(CLOCK_MONOTONIC, &(struct sigevent){{.sival_int = 9}, SIGRTMIN, SIGEV_SIGNAL}, &timer);
  timer_settime(timer, 0, EVERY(100), 0), usleep(310000);
  SHOW(sigwaitinfo(only(SIGRTMIN), &info) > 0 && info.si_code == SI_TIMER && info.si_int == 9);
  SHOW(timer_getoverrun(timer));
  SHOW(sigtimedwait(only(SIGRTMIN), 0, SPAN(0)));
  SHOW(timer_delete(timer));
  SHOW(sigtimedwait(only(SIGRTMIN), 0, SPAN(110)));
  timer_create(CLOCK_REALTIME, &(struct sigevent){.sigev_notify = SIGEV_NONE}, &timer);
  timer_settime(timer, 0, AFTER(2500), 0);
  SHOW(timer_gettime(timer, &setting) + setting.it_value.tv_sec);
  pipe(ends);
  timer_create(CLOCK_REALTIME, &(struct sigevent){{.sival_int = 4}, 0, SIGEV_THREAD, .sigev_notify_function = notified}, &timer);
  timer_settime(timer, TIMER_ABSTIME, &(struct itimerspec){.it_value = *in(CLOCK_REALTIME, 10)}, 0);
  SHOW(read(ends[0], buffer, 9));
}
PROBE(alarm_clocks) {
  struct itimerval setting;
  SHOW(alarm(5));
  SHOW(getitimer(ITIMER_REAL, &setting) + setting.it_value.tv_sec);
  SHOW(status_of(CHILD(_exit(alarm(0)))));
  SHOW(alarm(0));
  SHOW(status_of(CHILD(ualarm(20000, 0); execl("/bin/sleep", "sleep", "5", NULL))));
}
PROBE(clocks_agree) {
  struct timeval day;
  struct timex state = {0};
  struct timespec cpu;
  long seconds = in(CLOCK_REALTIME, 0)->tv_sec;
  gettimeofday(&day, 0), adjtimex(&state);
  SHOW((labs(time(0) - seconds) + labs(day.tv_sec - seconds) + labs(state.time.tv_sec - seconds)) / 5);
  SHOW(labs(seconds_from_kernel() - seconds) / 5 + labs(in(CLOCK_TAI, 0)->tv_sec - seconds) / 60);
  SHOW(clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &cpu) + cpu.tv_sec);
  SHOW(clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, SPAN(1), 0));
}
static void *set_flag(void *unused) { usleep(20000), caught = 1; }
PROBE(spinning_lets_others_run) {
  pipe2(ends, O_NONBLOCK);
  for (int how = 0; how < 6; how++) {
    caught = 0, pthread_create(&thread, 0, set_flag, 0);
    while (!caught)
      how == 0 ? millis() : how == 1 ? sched_yield() : how == 2 ? poll(0, 0, 0) : how == 3 ? read(ends[0], buffer, 1)
        : how == 4 ? read_counter() : 0;
    SHOW(pthread_join(thread, 0));
  }
}
PROBE(spinning_on_an_atomic_lets_others_run) {
  pthread_create(&thread, 0, set_flag, 0);
  while (!exchange(&caught, 0));
  SHOW(pthread_join(thread, 0));
  SHOW(caught);
}
PROBE(calls_keep_the_registers_of_their_arguments) {
  pipe(ends);
  CHILD(usleep(20000), write(ends[1], "x", 1));
  SHOW(changes_arguments(SYS_read, ends[0], (long)buffer, 1));
  SHOW(changes_arguments(SYS_ppoll, (long)&(struct pollfd){ends[0], POLLIN}, 1, (long)SPAN(5)));
  SHOW(changes_arguments(SYS_openat, AT_FDCWD, (long)"/proc/uptime", O_RDONLY));
  SHOW(changes_arguments(SYS_openat, AT_FDCWD, (long)"file", O_RDWR | O_CREAT | O_DSYNC));
}
static long nanos(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000 * MS + now.tv_nsec;
}
static void spin(long rounds) { for (register long left = rounds; left > 0; left--) __asm__ volatile(""); }
static int doubling_reaches(long span) {
  for (long rounds = 16; rounds < 1L << 30; rounds *= 2) {
    long start = nanos();
    spin(rounds);
    if (nanos() - start > span) return 1;
  }
  return 0;
}
PROBE(loops_double_until_they_take_milliseconds) { SHOW(doubling_reaches(5 * MS)); }
PROBE(loops_double_until_they_take_a_microsecond) {
  int reached = 0;
  for (int round = 0; round < 500; round++) reached += doubling_reaches(1000);
  SHOW(reached);
}
PROBE(loops_extrapolate_their_rounds) {
  long start = nanos(), rounds = 100, spent;
  while (rounds < 1L << 26 && (spin(rounds), spent = nanos() - start) < 4000) rounds = rounds * 4000 / (spent + 1);
  SHOW(rounds < 1L << 26);
}
PROBE(all_descriptors_belong_to_the_program) {
  SHOW(fcntl(200, F_GETFD));
  int fd = open("file", O_RDWR | O_CREAT, 0600);
  for (int number = 10; number < 500; number++) dup2(fd, number);
  SHOW(system("date > /dev/null; wc -c < file"));
  syscall(SYS_close_range, 3, ~0U, 0);
  SHOW(system("ls /proc/self/fd"));
  SHOW(status_of(CHILD(execl("/proc/self/exe", "probes", "loops_double_until_they_take_milliseconds", NULL))));
}

// Disks

static aio_context_t context;
static struct io_event events[4];
static long submit(struct iocb request) { return syscall(SYS_io_submit, context, 1, &(struct iocb *){&request}); }
static long reap(long least, struct timespec *timeout) { return syscall(SYS_io_getevents, context, least, 4, events, timeout); }
PROBE(native_aio) {
  int fd = open("file", O_RDWR | O_CREAT, 0600), done = eventfd(0, 0);
  SHOW(syscall(SYS_io_setup, 0, &context)), SHOW(syscall(SYS_io_setup, 8, &context)), SHOW(syscall(SYS_io_setup, 8, &context));
  SHOW(submit((struct iocb){7, .aio_lio_opcode = IOCB_CMD_PWRITE, .aio_fildes = fd, .aio_buf = (long)"hello", .aio_nbytes = 5}));
  SHOW(reap(1, 0)), SHOW(events[0].data), SHOW(events[0].res), SHOW(reap(1, SPAN(5))), SHOW(reap(5, 0));
  SHOW(submit((struct iocb){.aio_lio_opcode = IOCB_CMD_FDSYNC, .aio_fildes = fd, .aio_flags = IOCB_FLAG_RESFD, .aio_resfd = done}));
  SHOW(read(done, buffer, 8));
  unsigned *ring = (unsigned *)context; // id, slots, head, tail, magic
  SHOW(ring[3] - ring[2]), SHOW(ring[4]), ring[2] = ring[3], SHOW(reap(0, 0));
  struct iovec parts[] = {{buffer, 2}, {buffer + 2, 9}};
  SHOW(submit((struct iocb){.aio_lio_opcode = IOCB_CMD_PREADV, .aio_fildes = fd, .aio_buf = (long)parts, .aio_nbytes = 2, .aio_offset = 1}));
  SHOW(reap(1, 0)), SHOW(events[0].res), SHOW(memcmp(buffer, "ello", 4));
  SHOW(submit((struct iocb){.aio_fildes = 99})), SHOW(submit((struct iocb){.aio_lio_opcode = 99, .aio_fildes = fd}));
  SHOW(submit((struct iocb){.aio_lio_opcode = IOCB_CMD_PWRITE, .aio_fildes = open("file", O_RDONLY)}));
  signal(SIGALRM, (void *)getpid), sigprocmask(SIG_BLOCK, only(SIGALRM), 0), ualarm(20000, 0);
  SHOW(syscall(SYS_io_pgetevents, context, 1, 4, events, SPAN(5), (long[]){(long)only(SIGALRM), 8}));
  SHOW(syscall(SYS_io_pgetevents, context, 1, 4, events, SPAN(5000), (long[]){(long)only(0), 8}));
  SHOW(syscall(SYS_io_destroy, context)), SHOW(reap(0, 0));
}
PROBE(copies_wait_for_pipes_and_sockets) {
  int fd = open("file", O_RDWR | O_CREAT, 0600), pair[2];
  pipe(ends), socketpair(AF_UNIX, SOCK_STREAM, 0, pair);
  SHOW(splice(ends[0], 0, fd, 0, 9, SPLICE_F_NONBLOCK));
  CHILD(usleep(20000), write(ends[1], "abc", 3));
  SHOW(splice(ends[0], 0, fd, 0, 9, 0)), SHOW(fcntl(ends[0], F_GETFL)), SHOW(write(fd, buffer, sizeof buffer));
  SHOW(sendfile(ends[1], fd, &(off_t){0}, 1 << 20));
  CHILD(usleep(20000), read(ends[0], buffer, sizeof buffer));
  SHOW(sendfile(ends[1], fd, &(off_t){0}, 5));
  CHILD(usleep(20000), recv(pair[1], buffer, sizeof buffer, MSG_WAITALL));
  SHOW(sendfile(pair[0], fd, &(off_t){3}, 1 << 30));
  CHILD(usleep(20000), write(pair[1], "abc", 3));
  SHOW(splice(pair[0], 0, ends[1], 0, 9, 0)), SHOW(splice(ends[0], 0, pair[0], 0, 99, 0));
}
PROBE(syncs_check_their_arguments) {
  int fd = open("file", O_RDWR | O_CREAT | O_DSYNC, 0600);
  SHOW(fcntl(dup(fd), F_GETFL)), SHOW(fcntl(open("file", O_WRONLY | O_SYNC), F_GETFL)), SHOW(write(fd, "x", 1));
  pipe(ends), SHOW(fsync(ends[0])), SHOW(fsync(99)), SHOW(fdatasync(open("file", O_PATH))), SHOW(syncfs(99));
  SHOW(sync_file_range(fd, 0, 0, 7)), SHOW(sync_file_range(fd, -1, 0, 7)), SHOW(sync_file_range(ends[0], 0, 0, 7));
  char *map = mmap(0, 2 * PAGE, PROT_WRITE, MAP_SHARED, fd, 0);
  SHOW(msync(map, 1, MS_SYNC)), SHOW(msync(map + 1, 1, MS_SYNC)), SHOW(msync(map, 1, MS_SYNC | MS_ASYNC));
  munmap(map + PAGE, PAGE), SHOW(msync(map, 2 * PAGE, MS_SYNC));
}
PROBE(files_have_times_links_and_numbers) {
  struct stat before, after;
  struct statx extended;
  int fd = open("file", O_RDWR | O_CREAT, 0600);
  SHOW(futimens(fd, (struct timespec[]){{5, 6}, {-7, 8}})), SHOW(utimensat(AT_FDCWD, "file", (struct timespec[]){{0, UTIME_OMIT}, {9, 1}}, 0));
  fstat(fd, &before), SHOW(before.st_atim.tv_sec * 10 + before.st_atim.tv_nsec), SHOW(before.st_mtime);
  write(fd, "x", 1), statx(fd, "", AT_EMPTY_PATH, STATX_ALL, &extended), SHOW(labs(extended.stx_mtime.tv_sec - time(0)) / 5);
  SHOW(extended.stx_ino == before.st_ino && makedev(extended.stx_dev_major, extended.stx_dev_minor) == before.st_dev);
  utimes(".", (struct timeval[]){{1, 0}, {1, 0}}), unlink("file"), stat(".", &after), SHOW(labs(after.st_mtime - time(0)) / 5);
  fstat(fd, &after), SHOW(after.st_nlink), SHOW(after.st_ino == before.st_ino);
}
PROBE(listings_survive_removals) {
  struct stat file;
  struct dirent *entry;
  int listed = 0, removed = 0, directory = (mkdir("many", 0700), chdir("many"), open(".", O_RDONLY));
  for (int at = 0; at < 100; at++) sprintf(buffer, "%d", at), close(creat(buffer, 0600));
  SHOW(getdents64(directory, buffer, 8));
  for (long length; (length = getdents64(directory, buffer, 200)) > 0;)
    for (char *at = buffer; at < buffer + length; at += entry->d_reclen) {
      entry = (struct dirent *)at, stat(entry->d_name, &file);
      listed += entry->d_ino == file.st_ino, removed += !unlink(entry->d_name);
    }
  SHOW(listed), SHOW(removed), lseek(directory, 0, SEEK_SET), SHOW(getdents64(directory, buffer, 200));
}

// Terminals

static void open_raw_terminal(void) {
  struct termios settings;
  ends[0] = posix_openpt(O_RDWR | O_NOCTTY);
  unlockpt(ends[0]);
  ends[1] = open(ptsname(ends[0]), O_RDWR | O_NOCTTY);
  tcgetattr(ends[1], &settings);
  cfmakeraw(&settings);
  tcsetattr(ends[1], TCSANOW, &settings);
}
PROBE(large_writes_cross_a_terminal_in_both_directions) {
  open_raw_terminal();
  for (int from = 0; from < 2; from++) {
    struct iovec parts[] = {{buffer, 5000}, {buffer, 95000}};
    struct epoll_event event = {EPOLLIN};
    int epoll = epoll_create1(0), arrived = 0;
    epoll_ctl(epoll, EPOLL_CTL_ADD, ends[!from], &event);
    pid_t writer = CHILD(_exit(writev(ends[from], parts, 2) != 100000));
    while (arrived < 100000 && epoll_wait(epoll, &event, 1, 5000) == 1) arrived += read(ends[!from], buffer, 65536);
    SHOW(arrived), SHOW(status_of(writer));
  }
}
PROBE(ctrl_c_wakes_the_foreground_job) {
  int master = posix_openpt(O_RDWR | O_NOCTTY);
  unlockpt(master);
  pid_t job = CHILD(setsid(); signal(SIGINT, SIG_DFL); write(open(ptsname(master), O_RDWR), "x", 1); pause());
  read(master, buffer, 1);
  usleep(10000);
  write(master, "\3", 1);
  SHOW(status_of(job));
}
PROBE(a_signal_ends_a_write_to_a_full_terminal) {
  open_raw_terminal();
  alarms(count_signal, 0);
  long written = write(ends[1], buffer, sizeof buffer);
  SHOW(written > 0 && written < sizeof buffer);
  while (write(ends[1], buffer, 1000) > 0);
  SHOW(errno == EINTR);
}

// The machine

PROBE(randomness) {
  struct stat device;
  int fd = dup(open("/dev/urandom", O_RDONLY));
  SHOW(fstat(fd, &device) + S_ISCHR(device.st_mode));
  for (int round = 0; round < 3; round++) SHOW(read(fd, buffer, sizeof buffer));
  SHOW(getrandom(buffer, 100000, 0));
  SHOW(system("grep -cE '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$' /proc/sys/kernel/random/uuid"));
}
PROBE(proc_files_keep_their_format) {
  SHOW(system("wc -w < /proc/self/stat; wc -w < /proc/self/statm; wc -w < /proc/uptime; wc -w < /proc/loadavg"));
  SHOW(system("grep -cE '^(MemTotal|MemAvailable): +[0-9]+ kB$' /proc/meminfo; grep -c ^btime /proc/stat"));
  SHOW(system("read pid name rest < /proc/$$/stat; test $pid = $$ && echo $name; grep ^Threads /proc/self/status"));
}

int main(int argc, char **argv) {
  for (int at = 0; at < count; at++) {
    if (!strcmp(argv[1], "list")) puts(probes[at].name);
    if (!strcmp(argv[1], probes[at].name)) probes[at].run(), dprintf(1, "done\n");
  }
}
