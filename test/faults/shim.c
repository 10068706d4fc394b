/*
 * A preloaded library that injects faults according to a plan (glibc). Built and used by shim.ts. $FAULT_PLAN names a
 * file that holds one `struct plan`. It is mapped, so the test changes the plan and reads the count of faults while the
 * process runs.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

enum { READ = 1, WRITE = 2, SYNC = 4, ACCEPT = 8, ALLOC = 16 };
/* Smaller allocations never fail: V8 and libuv abort without them. */
#define LARGE_BYTES (1 << 20)

static struct plan {
  uint32_t calls; /* bits of the kinds above; 0 = no faults */
  uint32_t every, error, most_bytes, delay_ms, once;
  uint32_t seen, faults; /* counted here */
  char on[96];           /* "tcp", or a pattern for the path of the descriptor */
} *plan;

__attribute__((constructor)) static void begin(void) {
  int fd = open(getenv("FAULT_PLAN"), O_RDWR);
  plan = mmap(NULL, sizeof *plan, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  if (plan == MAP_FAILED) abort();
}

static int concerns(int fd) {
  char link[32], path[4096] = "";
  int domain = 0;
  socklen_t size = sizeof domain;
  if (getsockopt(fd, SOL_SOCKET, SO_DOMAIN, &domain, &size) == 0 && domain == AF_INET)
    return fnmatch(plan->on, "tcp", 0) == 0;
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  return readlink(link, path, sizeof path - 1) > 0 && fnmatch(plan->on, path, 0) == 0;
}

/* Delays the call and lowers *bytes as planned. True, with errno set, if the call must fail. */
static int fails(uint32_t call, int fd, size_t *bytes) {
  if (plan == NULL || (plan->calls & call) == 0 || (call != ALLOC && !concerns(fd))) return 0;
  if (__atomic_add_fetch(&plan->seen, 1, __ATOMIC_RELAXED) % plan->every != 0) return 0;
  if (plan->once) plan->calls = 0;
  uint32_t count = __atomic_add_fetch(&plan->faults, 1, __ATOMIC_RELAXED);
  if (plan->delay_ms > 0) usleep(plan->delay_ms * 1000);
  if (bytes != NULL && plan->most_bytes > 0 && *bytes > 1 + count % plan->most_bytes)
    *bytes = 1 + count % plan->most_bytes;
  errno = plan->error;
  return plan->error != 0;
}

#define NEXT(name) ({ static __typeof__(name) *next; next ? next : (next = dlsym(RTLD_NEXT, #name)); })

ssize_t read(int fd, void *to, size_t n) { return fails(READ, fd, &n) ? -1 : NEXT(read)(fd, to, n); }
ssize_t write(int fd, const void *from, size_t n) { return fails(WRITE, fd, &n) ? -1 : NEXT(write)(fd, from, n); }
int fsync(int fd) { return fails(SYNC, fd, NULL) ? -1 : NEXT(fsync)(fd); }
int fdatasync(int fd) { return fails(SYNC, fd, NULL) ? -1 : NEXT(fdatasync)(fd); }

ssize_t pread64(int fd, void *to, size_t n, off64_t at) {
  return fails(READ, fd, &n) ? -1 : NEXT(pread64)(fd, to, n, at);
}

ssize_t pwrite64(int fd, const void *from, size_t n, off64_t at) {
  return fails(WRITE, fd, &n) ? -1 : NEXT(pwrite64)(fd, from, n, at);
}

ssize_t writev(int fd, const struct iovec *parts, int count) {
  size_t first = count > 0 ? parts->iov_len : 0, n = first;
  if (fails(WRITE, fd, &n)) return -1;
  return n < first ? NEXT(write)(fd, parts->iov_base, n) : NEXT(writev)(fd, parts, count);
}

int accept4(int fd, struct sockaddr *address, socklen_t *size, int flags) {
  return fails(ACCEPT, fd, NULL) ? -1 : NEXT(accept4)(fd, address, size, flags);
}

/* dlsym allocates, so these use glibc's own names. */
void *__libc_malloc(size_t), *__libc_calloc(size_t, size_t);
void *malloc(size_t n) { return n >= LARGE_BYTES && fails(ALLOC, -1, NULL) ? NULL : __libc_malloc(n); }
void *calloc(size_t n, size_t size) {
  return n * size >= LARGE_BYTES && fails(ALLOC, -1, NULL) ? NULL : __libc_calloc(n, size);
}
