/* Publishes a counter on result/count twice a second. For NNG 1.11 or 2: cc -o publisher publisher.c -lnng
 * Configuration: pubsub/tidegate.conf */
#include <nng/nng.h>
#include <stdio.h>
#if NNG_MAJOR_VERSION < 2
#include <nng/protocol/pubsub0/pub.h>
#include <nng/supplemental/util/platform.h>
#endif

int main(void) {
#if NNG_MAJOR_VERSION >= 2
  nng_init(NULL);
#endif
  nng_socket socket;
  int error = nng_pub0_open(&socket);
  if (error == 0) error = nng_dial(socket, "ipc:///tmp/tidegate-in.ipc", NULL, NNG_FLAG_NONBLOCK);
  for (unsigned count = 1; error == 0; count++) {
    char frame[64];
    int length = snprintf(frame, sizeof frame, "result/count#%u", count);
    nng_msleep(500); /* A pub0 socket discards what you send before it has connected. */
    error = nng_send(socket, frame, (size_t) length, 0);
  }
  fprintf(stderr, "%s\n", nng_strerror(error));
  return 1;
}
