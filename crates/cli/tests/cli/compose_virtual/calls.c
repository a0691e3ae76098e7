// Prints the results of calls that no shell makes: first for another user, then for root in a jail.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <mqueue.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/msg.h>
#include <sys/sem.h>
#include <sys/shm.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#define SHOW(call) dprintf(1, "%s: %s\n", #call, (call) < 0 ? strerror(errno) : "ok")

enum { OTHER = 70, FCHMODAT2 = 452, SETXATTRAT = 463 };

static long open2(int folder, const char *path, int flags, int resolve) {
  struct open_how how = {.flags = flags, .resolve = resolve};
  return syscall(SYS_openat2, folder, path, &how, sizeof how);
}

static void show_owner(const char *path) {
  struct stat file = {0};
  SHOW(stat(path, &file));
  dprintf(1, "%s belongs to %d:%d\n", path, file.st_uid, file.st_gid);
}

static void as_other_user(void) {
  SHOW(setuid(OTHER));
  SHOW(open2(AT_FDCWD, "of-root", O_RDONLY, 0));
  SHOW(open2(AT_FDCWD, "of-root", O_WRONLY, RESOLVE_BENEATH));
  SHOW(open2(open(".", O_PATH), "/of-root", O_RDONLY, RESOLVE_IN_ROOT));
  SHOW(open2(AT_FDCWD, "own", O_CREAT | O_WRONLY, 0));
  show_owner("own");
  SHOW(utimensat(AT_FDCWD, "of-root", NULL, 0));
  SHOW(utimensat(AT_FDCWD, "of-root", (struct timespec[2]){0}, 0));
  SHOW(utimensat(AT_FDCWD, "own", (struct timespec[2]){0}, 0));
  SHOW(setxattr("of-root", "user.note", "", 0, 0));
  SHOW(execl("of-root", "of-root", NULL));
  SHOW(rename("own", "of-root"));
  SHOW(unlink("of-root"));
  SHOW(unlink("own"));
  SHOW(chdir("closed"));
  SHOW(chroot("/"));
  SHOW(kill(getppid(), 0));
  // An older engine does not know these, so the errors may differ.
  long no_value[2] = {0};
  dprintf(1, "fchmodat2: %ld\n", syscall(FCHMODAT2, AT_FDCWD, "of-root", 0666, 0));
  dprintf(1, "setxattrat: %ld\n", syscall(SETXATTRAT, AT_FDCWD, "of-root", 0, "user.note", no_value, sizeof no_value));
}

static void show_owner_of(const char *name, int fd) {
  struct stat file = {0};
  SHOW(fstat(fd, &file));
  dprintf(1, "%s belongs to %d:%d\n", name, file.st_uid, file.st_gid);
}

static int semaphores, memory, messages, pipe_of_root[2];

static void make_objects_as_root(void) {
  semaphores = semget(IPC_PRIVATE, 1, 0600);
  memory = shmget(7, 4096, IPC_CREAT | 0604);
  messages = msgget(IPC_PRIVATE, 0600);
  struct semid_ds given = {.sem_perm = {.uid = OTHER, .gid = 72, .mode = 0600}};
  SHOW(semctl(semaphores, 0, IPC_SET, &given));
  SHOW(mq_open("/of-root", O_CREAT | O_RDWR, 0600, NULL));
  SHOW(shm_open("/of-root", O_CREAT | O_RDWR, 0600));
  SHOW(pipe(pipe_of_root));
  SHOW(mkfifo("fifo", 0600));
  SHOW(symlink("fifo", "link"));
  SHOW(lchown("link", OTHER, OTHER));
}

static void use_objects_as_other_user(void) {
  struct semid_ds status = {0};
  SHOW(semctl(semaphores, 0, IPC_STAT, &status));
  dprintf(1, "semaphores of %d:%d, by %d\n", status.sem_perm.uid, status.sem_perm.gid, status.sem_perm.cuid);
  SHOW(semop(semaphores, &(struct sembuf){.sem_op = 1}, 1));
  SHOW(semctl(semaphores, 0, IPC_RMID));
  SHOW(shmget(7, 0, 0600));
  SHOW((long)shmat(memory, NULL, 0));
  SHOW((long)shmat(memory, NULL, SHM_RDONLY));
  SHOW(msgsnd(messages, &(long){1}, 0, 0));
  SHOW(msgctl(messages, IPC_RMID, NULL));
  SHOW(mq_open("/of-root", O_RDONLY));
  SHOW(mq_unlink("/of-root"));
  SHOW(shm_open("/of-root", O_RDONLY, 0));
  SHOW(open("fifo", O_RDWR));
  SHOW(fchmod(socket(AF_UNIX, SOCK_STREAM, 0), 0600));
  show_owner_of("a queue", mq_open("/own", O_CREAT | O_RDWR, 0600, NULL));
  show_owner_of("a memfd", memfd_create("own", 0));
  show_owner_of("an inherited pipe", pipe_of_root[0]);
  show_owner_of("a link", open("link", O_PATH | O_NOFOLLOW));
  show_owner("/proc/self");
  const char *terminal = ptsname(posix_openpt(O_RDWR | O_NOCTTY));
  show_owner(terminal);
  SHOW(chmod(terminal, 0600));
  SHOW(chown(terminal, OTHER, 0));
  show_owner(terminal);
}

static void in_jail(void) {
  SHOW(chroot("."));
  SHOW(open("/proc/uptime", O_RDONLY));
  SHOW(setuid(OTHER));
  SHOW(open("of-root", O_RDONLY));
  SHOW(creat("jailed", 0600));
  show_owner("/jailed");
}

int main(void) {
  // In a volume, because fuse-overlayfs does not pass on the group of a folder.
  SHOW(mkdir("/volume/shared", 0700));
  SHOW(chdir("/volume/shared"));
  SHOW(chown(".", 0, 72));
  SHOW(chmod(".", S_ISVTX | S_ISGID | 0777));
  SHOW(close(creat("of-root", 0700)));
  SHOW(mkdir("closed", 0700));
  make_objects_as_root();
  if (fork() == 0) {
    as_other_user();
    use_objects_as_other_user();
  } else {
    wait(NULL);
    in_jail();
  }
}
