// Executes its argument, a script of file operations such as `open a; write 0 text; fsync`.
// Operations without a path use the file that was opened last.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#define IS(name) !strcmp(operation, name)

static int fd;
static char *map;

static long sync_path(char *path) {
  int other = open(path, O_RDONLY);
  return fsync(other) | close(other);
}

// Writes through a pipe, another file or native AIO.
static long write_with(char *how, off_t offset, char *text) {
  int length = strlen(text), ends[2], other = open(".", O_TMPFILE | O_RDWR, 0600);
  pipe(ends), write(ends[1], text, length), pwrite(other, text, length, 0);
  if (!strcmp(how, "splice")) return splice(ends[0], 0, fd, &offset, length, 0);
  if (!strcmp(how, "copy")) return copy_file_range(other, 0, fd, &offset, length, 0);
  if (!strcmp(how, "sendfile")) return lseek(fd, offset, SEEK_SET), sendfile(fd, other, 0, length);
  if (!strcmp(how, "rwf-dsync")) return pwritev2(fd, &(struct iovec){text, length}, 1, offset, RWF_DSYNC);
  aio_context_t context = 0;
  struct io_event event;
  struct iocb request = {.aio_lio_opcode = IOCB_CMD_PWRITE, .aio_fildes = fd, .aio_buf = (long)text,
                         .aio_nbytes = length, .aio_offset = offset, .aio_rw_flags = how[3] ? RWF_DSYNC : 0};
  syscall(SYS_io_setup, 1, &context), syscall(SYS_io_submit, context, 1, &(struct iocb *){&request});
  return syscall(SYS_io_getevents, context, 1, 1, &event, 0);
}

static long execute(char *operation, char *first, char *second) {
  char path[32];
  int flags = O_RDWR | O_CREAT | (!strcmp(second, "trunc") ? O_TRUNC : !strcmp(second, "dsync") ? O_DSYNC : 0);
  if (IS("open")) return fd = open(first, flags, 0644);
  if (IS("tmpfile")) return fd = open(".", O_TMPFILE | O_RDWR, 0644);
  if (IS("name")) return sprintf(path, "/proc/self/fd/%d", fd), linkat(AT_FDCWD, path, AT_FDCWD, first, AT_SYMLINK_FOLLOW);
  if (IS("close")) return close(fd);
  if (IS("write")) return pwrite(fd, second, strlen(second), atol(first));
  if (IS("truncate")) return ftruncate(fd, atol(first));
  if (IS("allocate")) return fallocate(fd, 0, 0, atol(first));
  if (IS("punch")) return fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, atol(first), atol(second));
  if (IS("map")) return (long)(map = mmap(0, 1 << 30, *first ? PROT_READ : PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0));
  if (IS("unprotect")) return mprotect(map, 4096, PROT_READ | PROT_WRITE);
  if (IS("store")) return (long)memcpy(map + atol(first), second, strlen(second));
  if (IS("msync")) return msync(map + atol(first), 4096, MS_SYNC);
  if (IS("fsync")) return *first ? sync_path(first) : fsync(fd);
  if (IS("fsync-in-child")) return fork() ? usleep(1000) : (_exit(fsync(fd)), 0);
  if (IS("sync-range")) return sync_file_range(fd, 0, 0, 7);
  if (IS("sync")) return sync(), 0;
  if (IS("mkdir")) return mkdir(first, 0755);
  if (IS("remove")) return remove(first);
  if (IS("link")) return link(first, second);
  if (IS("rename")) return rename(first, second);
  if (IS("exchange")) return renameat2(AT_FDCWD, first, AT_FDCWD, second, RENAME_EXCHANGE);
  if (IS("sleep")) return sleep(atoi(first));
  return write_with(operation, atol(first), second);
}

int main(int argc, char **argv) {
  for (char *step; (step = strsep(&argv[1], ";"));) {
    char words[3][256] = {"", "", ""};
    sscanf(step, "%255s %255s %255s", words[0], words[1], words[2]);
    if (execute(words[0], words[1], words[2]) == -1) dprintf(1, "%s: %s\n", words[0], strerror(errno));
  }
  pause();
}
