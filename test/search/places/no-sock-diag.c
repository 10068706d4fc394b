/* Preloaded, it makes the kernel look like one without sock_diag. */
#include <errno.h>
#include <linux/netlink.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

int socket(int family, int type, int protocol) {
  if (family != AF_NETLINK || protocol != NETLINK_SOCK_DIAG) return syscall(SYS_socket, family, type, protocol);
  errno = EPROTONOSUPPORT;
  return -1;
}
