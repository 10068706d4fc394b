/* Converts °C to °F, for the gateway of `tidegate init worker`. For NNG 1.11: cc -o worker worker.c -lnng */
#include <math.h>
#include <nng/nng.h>
#include <nng/protocol/reqrep0/rep.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int main(void) {
  nng_socket socket;
  int error = nng_rep0_open(&socket);
  if (error == 0) error = nng_dial(socket, "ipc:///tmp/tidegate-work.ipc", NULL, NNG_FLAG_NONBLOCK);
  while (error == 0) {
    char text[64], *end;
    nng_msg *request;
    if ((error = nng_recvmsg(socket, &request, 0)) != 0) break;
    const char *payload = nng_msg_body(request);
    size_t size = nng_msg_len(request);
    /* Devices written in C may send a closing NUL. */
    while (size > 0 && payload[size - 1] == '\0') size--;
    snprintf(text, sizeof text, "%.*s", (int) size, payload);
    nng_msg_free(request);
    double fahrenheit = strtod(text, &end) * 1.8 + 32;
    int valid = end > text && (size_t) (end - text) + strspn(end, " \t\r\n") == size && isfinite(fahrenheit);
    /* Reply to every request. An empty reply publishes nothing. */
    int length = valid ? snprintf(text, sizeof text, "%g", fahrenheit) : 0;
    error = nng_send(socket, text, (size_t) length, 0);
  }
  fprintf(stderr, "%s\n", nng_strerror(error));
  return 1;
}
