/*
 * A rep0 worker on a plain libnng socket, and the req0 side to compare it with. Compiled by test/harness/nng-peer.ts.
 *
 *   repworker URL                dials and echoes each request; dies on one that starts with "poison"
 *   repworker URL COUNT WINDOW   listens, sends COUNT requests of 64 bytes, WINDOW at a time, and prints their rate
 */
#include <nng/nng.h>
#include <nng/protocol/reqrep0/rep.h>
#include <nng/protocol/reqrep0/req.h>
#include <nng/supplemental/util/platform.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "dead-socket.h"

static void check(int rv) {
  if (rv == 0) return;
  fprintf(stderr, "%s\n", nng_strerror(rv));
  exit(1);
}

static void work(char **argv) {
  nng_socket sock;
  check(nng_rep0_open(&sock));
  check(nng_setopt_ms(sock, NNG_OPT_RECONNMINT, 20));
  check(nng_setopt_ms(sock, NNG_OPT_RECVTIMEO, STUCK_MS));
  check(nng_dial(sock, argv[1], NULL, NNG_FLAG_NONBLOCK));
  for (;;) {
    nng_msg *msg;
    int error;
    while ((error = nng_recvmsg(sock, &msg, 0)) == NNG_ETIMEDOUT) restart_if_stuck(argv);
    check(error);
    if (nng_msg_len(msg) >= 6 && memcmp(nng_msg_body(msg), "poison", 6) == 0) _exit(3);
    check(nng_sendmsg(sock, msg, 0));
  }
}

/* A raw socket, because a plain one has only one request open. */
static void ask(const char *url, unsigned count, unsigned window) {
  nng_socket sock;
  nng_time began = 0;
  unsigned sent = 0;
  check(nng_req0_open_raw(&sock));
  check(nng_setopt_int(sock, NNG_OPT_SENDBUF, (int) window));
  check(nng_setopt_int(sock, NNG_OPT_RECVBUF, (int) window));
  check(nng_listen(sock, url, NULL, 0));
  for (unsigned answered = 0; answered < count; answered++) {
    nng_msg *msg;
    for (; sent < count && sent - answered < window; sent++) {
      check(nng_msg_alloc(&msg, 64));
      memset(nng_msg_body(msg), '.', 64);
      check(nng_msg_header_append_u32(msg, 0x80000000u | sent));
      check(nng_sendmsg(sock, msg, 0));
    }
    check(nng_recvmsg(sock, &msg, 0));
    nng_msg_free(msg);
    if (answered == 0) began = nng_clock();
  }
  printf("%.0f\n", 1000.0 * count / (double) (nng_clock() - began + 1));
  fflush(stdout);
}

int main(int argc, char **argv) {
  if (argc == 2) work(argv);
  else if (argc == 4) ask(argv[1], (unsigned) atoi(argv[2]), (unsigned) atoi(argv[3]));
  else return 2;
  _exit(0);
}
