/* Prints every message below sensor/. For NNG 1.11: cc -o subscriber subscriber.c -lnng
 * Configuration: pubsub/tidegate.conf */
#include <nng/nng.h>
#include <nng/protocol/pubsub0/sub.h>
#include <stdio.h>
#include <string.h>

int main(void) {
  nng_socket socket;
  nng_msg *frame;
  int error;
  if ((error = nng_sub0_open(&socket)) == 0 &&
      (error = nng_socket_set(socket, NNG_OPT_SUB_SUBSCRIBE, "sensor/", strlen("sensor/"))) == 0 &&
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
