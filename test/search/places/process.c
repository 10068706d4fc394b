/*
 * An analytics process on libnng, with the library's default queues and without TCP keep-alive.
 *
 *   process sub0|pull0|pair0|rep0|push0 listen|dial URL WORK_MS ANSWERS
 *
 * It works on each frame for WORK_MS, prints the number that the frame begins with, and answers if ANSWERS is 1.
 * As push0, it sends a rising number every WORK_MS instead.
 */
#include <nng/nng.h>
#include <nng/protocol/pair0/pair.h>
#include <nng/protocol/pipeline0/pull.h>
#include <nng/protocol/pipeline0/push.h>
#include <nng/protocol/pubsub0/sub.h>
#include <nng/protocol/reqrep0/rep.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "dead-socket.h"

#define IS(name) (strcmp(argv[1], name) == 0)

int main(int argc, char **argv) {
  nng_socket sock;
  if (argc != 6) return 2;
  (IS("sub0") ? nng_sub0_open : IS("pull0") ? nng_pull0_open : IS("pair0") ? nng_pair0_open
   : IS("rep0") ? nng_rep0_open : nng_push0_open)(&sock);
  if (IS("sub0")) {
    nng_setopt(sock, NNG_OPT_SUB_SUBSCRIBE, "", 0);
    /* A subscriber drops what its queue cannot hold, whatever the gateway does. */
    nng_setopt_int(sock, NNG_OPT_RECVBUF, 8192);
  }
  if (IS("pair0")) nng_setopt_ms(sock, NNG_OPT_SENDTIMEO, STUCK_MS);
  if (IS("rep0")) nng_setopt_ms(sock, NNG_OPT_RECVTIMEO, STUCK_MS);
  if (strcmp(argv[2], "listen") == 0 ? nng_listen(sock, argv[3], NULL, 0)
                                     : nng_dial(sock, argv[3], NULL, NNG_FLAG_NONBLOCK))
    return 1;
  for (int count = 0;; count++) {
    char text[16] = "";
    size_t size = sizeof text - 1;
    if (IS("push0")) sprintf(text, "%d", count);
    int error = IS("push0") ? 0 : nng_recv(sock, text, &size, 0);
    if (error == NNG_ETIMEDOUT) restart_if_stuck(argv);
    if (error != 0) continue;
    usleep(1000 * atoi(argv[4]));
    if (!IS("push0")) dprintf(1, "%d\n", atoi(text));
    if (!IS("push0") && !atoi(argv[5])) continue;
    while (nng_send(sock, text, strlen(text), 0) == NNG_ETIMEDOUT) restart_if_stuck(argv);
  }
}
