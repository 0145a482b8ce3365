// Is preloaded into a process. Each sync then lasts for SYNC_MICROS instead of reaching the disk, so that the figures
// do not depend on the machine's disk. The path of its file is appended to the file SYNC_LIST.

#define _GNU_SOURCE
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <unistd.h>

static int imitate(int fd) {
  char link[40];
  char path[PATH_MAX];
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  ssize_t length = readlink(link, path, sizeof path - 1);
  if (length < 0) return -1;
  path[length] = '\n';
  int list = open(getenv("SYNC_LIST"), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0644);
  ssize_t written = write(list, path, length + 1);
  close(list);
  // By default Linux adds up to 50 µs to a sleep.
  prctl(PR_SET_TIMERSLACK, 1);
  usleep(atoi(getenv("SYNC_MICROS")));
  return written < 0 ? -1 : 0;
}

int fsync(int fd) { return imitate(fd); }
int fdatasync(int fd) { return imitate(fd); }
int syncfs(int fd) { return imitate(fd); }
