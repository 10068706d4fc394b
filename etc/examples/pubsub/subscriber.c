/* Prints every message below sensor/. For NNG 1.11 or 2: cc -o subscriber subscriber.c -lnng
 * Configuration: pubsub/tidegate.conf */
#include <nng/nng.h>
#include <stdio.h>
#include <string.h>
#if NNG_MAJOR_VERSION < 2
#include <nng/protocol/pubsub0/sub.h>
#define nng_sub0_socket_subscribe(socket, prefix, size) nng_socket_set(socket, NNG_OPT_SUB_SUBSCRIBE, prefix, size)
#endif

int main(void) {
#if NNG_MAJOR_VERSION >= 2
  nng_init(NULL);
#endif
  nng_socket socket;
  nng_msg *frame;
  int error;
  if ((error = nng_sub0_open(&socket)) == 0 &&
      (error = nng_sub0_socket_subscribe(socket, "sensor/", strlen("sensor/"))) == 0 &&
      (error = nng_socket_set_int(socket, NNG_OPT_RECVBUF, 8192)) == 0 &&
      (error = nng_socket_set_size(socket, NNG_OPT_RECVMAXSZ, 0)) == 0)
    error = nng_dial(socket, "ipc:///tmp/tidegate-out.ipc", NULL, NNG_FLAG_NONBLOCK);
  while (error == 0 && (error = nng_recvmsg(socket, &frame, 0)) == 0) {
    char *topic = nng_msg_body(frame), *end = topic + nng_msg_len(frame);
    char *mark = memchr(topic, '#', nng_msg_len(frame));
    if (mark != NULL) printf("%.*s %.*s\n", (int) (mark - topic), topic, (int) (end - mark - 1), mark + 1);
    fflush(stdout);
    nng_msg_free(frame);
  }
  fprintf(stderr, "%s\n", nng_strerror(error));
  return 1;
}
