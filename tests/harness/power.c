// Records each change of the files below POWER_DIR in the file POWER_TRACE, so that `power.ts` can compute what a power
// failure would leave. Load it with LD_PRELOAD, on 64-bit Linux. It sees neither renames, nor mmap, nor stdio, nor raw system calls.
//
// A sync is only recorded, and does not wait for the real disk. While a file FOLDER.eio-read,
// FOLDER.eio-write or FOLDER.eio-sync exists, that call fails for the files in FOLDER, as often as the file says, in %.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#define REAL(name) ({ static __typeof__(name) *f; f ? f : (f = dlsym(RTLD_NEXT, #name)); })
#define ALSO(name, as) __typeof__(name) name __attribute__((alias(#as)))
typedef char Path[PATH_MAX];

static char *root, *trace;
static size_t root_length;

__attribute__((constructor)) static void begin(void) {
  if (!getenv("POWER_DIR") || !getenv("POWER_TRACE")) return;
  trace = strdup(getenv("POWER_TRACE"));
  root = strdup(getenv("POWER_DIR"));
  root_length = strlen(root);
}

static int is_inside(const char *path) {
  return !strncmp(path, root, root_length) && (path[root_length] == '/' || !path[root_length]);
}

// Finds the path of a descriptor. Returns true if it is recorded.
static int of_fd(int fd, Path path) {
  struct stat s;
  char link[32];
  if (!root || fstat(fd, &s) || !(S_ISREG(s.st_mode) || S_ISDIR(s.st_mode)) || !s.st_nlink) return 0;
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  ssize_t length = readlink(link, path, PATH_MAX - 1);
  path[length < 0 ? 0 : length] = 0;
  return is_inside(path);
}

// Does the same for the name of a file that exists.
static int of_name(int folder, const char *name, Path path) {
  if (!root) return 0;
  int fd = syscall(SYS_openat, folder, name, O_PATH | O_NOFOLLOW | O_CLOEXEC), is = fd >= 0 && of_fd(fd, path);
  if (fd >= 0) close(fd);
  return is;
}

// One append is one record, so all processes and threads share one order.
static void record(char kind, const char *path, int64_t number, const void *data, size_t length) {
  path += root_length;
  struct { uint16_t kind, path; uint32_t data; int64_t number; } head = {kind, strlen(path), length, number};
  struct iovec parts[] = {{&head, sizeof head}, {(void *)path, head.path}, {(void *)data, length}};
  int fd = syscall(SYS_openat, AT_FDCWD, trace, O_WRONLY | O_APPEND | O_CLOEXEC);
  if (syscall(SYS_writev, fd, parts, 3) != (long)(sizeof head + head.path + length)) abort();
  close(fd);
}

static int fails(const char *path, const char *call) {
  char name[PATH_MAX + 16], share[8] = "";
  snprintf(name, sizeof name, "%.*s.eio-%s", (int)(strrchr(path, '/') - path), path, call);
  int fd = syscall(SYS_openat, AT_FDCWD, name, O_RDONLY | O_CLOEXEC);
  if (fd < 0) return errno = 0;
  syscall(SYS_read, fd, share, sizeof share - 1);
  close(fd);
  return errno = random() % 100 < atoi(share) ? EIO : 0;
}

static int opened(int fd, int flags) {
  Path path;
  if (fd < 0 || !(flags & (O_CREAT | O_TRUNC)) || !of_fd(fd, path)) return fd;
  if (flags & O_CREAT) record('c', path, 0, 0, 0);
  if (flags & O_TRUNC) record('t', path, 0, 0, 0);
  return fd;
}
#define MODE ({ va_list rest; va_start(rest, flags); int mode = va_arg(rest, int); va_end(rest); mode; })
int open(const char *name, int flags, ...) { return opened(REAL(open)(name, flags, MODE), flags); }
int openat(int at, const char *name, int flags, ...) { return opened(REAL(openat)(at, name, flags, MODE), flags); }
ALSO(open64, open);
ALSO(openat64, openat);

// `at` is -1 for the position of the descriptor.
static ssize_t put(int fd, const char *path, const struct iovec *parts, int count, off_t at) {
  if (fails(path, "write")) return -1;
  ssize_t done = at < 0 ? REAL(writev)(fd, parts, count) : REAL(pwritev)(fd, parts, count, at);
  if (done > 0 && at < 0) at = lseek(fd, 0, SEEK_CUR) - done;
  for (ssize_t left = done, length; left > 0; left -= length, at += length, parts++) {
    length = (ssize_t)parts->iov_len < left ? (ssize_t)parts->iov_len : left;
    record('w', path, at, parts->iov_base, length);
  }
  return done;
}
#define PUT(parts, count, at, other) Path path; return of_fd(fd, path) ? put(fd, path, parts, count, at) : other
#define ONE (&(struct iovec){(void *)data, n})
ssize_t write(int fd, const void *data, size_t n) { PUT(ONE, 1, -1, REAL(write)(fd, data, n)); }
ssize_t pwrite(int fd, const void *data, size_t n, off_t at) { PUT(ONE, 1, at, REAL(pwrite)(fd, data, n, at)); }
ssize_t writev(int fd, const struct iovec *v, int n) { PUT(v, n, -1, REAL(writev)(fd, v, n)); }
ssize_t pwritev(int fd, const struct iovec *v, int n, off_t at) { PUT(v, n, at, REAL(pwritev)(fd, v, n, at)); }
ALSO(pwrite64, pwrite);
ALSO(pwritev64, pwritev);

ssize_t pread(int fd, void *data, size_t n, off_t at) {
  Path path;
  return of_fd(fd, path) && fails(path, "read") ? -1 : REAL(pread)(fd, data, n, at);
}
ALSO(pread64, pread);

int fsync(int fd) {
  Path path;
  if (!of_fd(fd, path)) return REAL(fsync)(fd);
  int error = fails(path, "sync");
  record(error ? 'f' : 's', path, 0, 0, 0);
  return (errno = error) ? -1 : 0;
}
ALSO(fdatasync, fsync);

int ftruncate(int fd, off_t size) {
  Path path;
  int result = REAL(ftruncate)(fd, size);
  if (!result && of_fd(fd, path)) record('t', path, size, 0, 0);
  return result;
}
ALSO(ftruncate64, ftruncate);

int truncate(const char *name, off_t size) {
  Path path;
  int result = REAL(truncate)(name, size);
  if (!result && of_name(AT_FDCWD, name, path)) record('t', path, size, 0, 0);
  return result;
}

int unlinkat(int at, const char *name, int flags) {
  Path path;
  int is = of_name(at, name, path), result = REAL(unlinkat)(at, name, flags);
  if (!result && is) record('u', path, 0, 0, 0);
  return result;
}
int unlink(const char *name) { return unlinkat(AT_FDCWD, name, 0); }
int rmdir(const char *name) { return unlinkat(AT_FDCWD, name, AT_REMOVEDIR); }
