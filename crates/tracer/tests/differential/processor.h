// What the probes do in another way on each processor.
#ifdef __x86_64__

static long sleep_in_select(struct timeval *span) { return syscall(SYS_select, 0, 0, 0, 0, span); }
static long seconds_from_kernel(void) { return syscall(SYS_time, 0); }
static long read_counter(void) { return __builtin_ia32_rdtsc(); }
static int exchange(volatile int *word, int value) { return __atomic_exchange_n(word, value, __ATOMIC_SEQ_CST); }

// Makes a system call. Returns whether it has changed a register that the kernel preserves.
static int changes_arguments(long number, long first, long second, long third) {
  long rdi = first, rsi = second, rdx = third;
  register long r10 __asm__("r10") = 0;
  __asm__ volatile("syscall" : "+a"(number), "+D"(rdi), "+S"(rsi), "+d"(rdx), "+r"(r10) : : "rcx", "r11", "memory");
  return rdi != first || rsi != second || rdx != third || r10;
}

#else

// ARM64 lacks the calls `select` and `time`.
static long sleep_in_select(struct timeval *span) { return select(0, 0, 0, 0, span); }
static long seconds_from_kernel(void) {
  struct timeval now;
  syscall(SYS_gettimeofday, &now, 0);
  return now.tv_sec;
}

static long read_counter(void) {
  long ticks;
  __asm__ volatile("mrs %0, cntvct_el0" : "=r"(ticks));
  return ticks;
}

// The store fails after each single step. The compiler's own atomics would use `swp` instead.
static int exchange(volatile int *word, int value) {
  int old, failed;
  __asm__ volatile("1: ldaxr %w0, %2\n"
                   "   stlxr %w1, %w3, %2\n"
                   "   cbnz %w1, 1b"
                   : "=&r"(old), "=&r"(failed), "+Q"(*word)
                   : "r"(value));
  return old;
}

// The result replaces the first argument. During some stops, ptrace shows a flag instead of x7.
static int changes_arguments(long number, long first, long second, long third) {
  register long x0 __asm__("x0") = first;
  register long x1 __asm__("x1") = second;
  register long x2 __asm__("x2") = third;
  register long x3 __asm__("x3") = 0;
  register long x7 __asm__("x7") = 77;
  register long x8 __asm__("x8") = number;
  __asm__ volatile("svc 0" : "+r"(x0), "+r"(x1), "+r"(x2), "+r"(x3), "+r"(x7), "+r"(x8) : : "memory");
  return x1 != second || x2 != third || x3 || x7 != 77 || x8 != number;
}

#endif
