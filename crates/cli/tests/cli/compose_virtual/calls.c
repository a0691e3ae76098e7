// Prints the results of calls that no shell makes: first for another user, then for root in a jail.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/openat2.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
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
  if (fork() == 0) {
    as_other_user();
  } else {
    wait(NULL);
    in_jail();
  }
}
