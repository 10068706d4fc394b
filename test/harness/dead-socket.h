/*
 * After a reset by any peer, a pair or rep0 of libnng 1.5.2 or 1.6 sometimes keeps the dead socket, and never dials
 * again. Only a restart helps. Call restart_if_stuck() when a send or a receive has timed out. NNG 1.11 does not have
 * the fault, so there nothing is excused. Nor is a connection that the gateway has left open.
 */
#include <nng/nng.h>
#include <poll.h>
#include <unistd.h>

#define MAY_STICK (NNG_MAJOR_VERSION == 1 && NNG_MINOR_VERSION < 11)
#define STUCK_MS (MAY_STICK ? 2500 : NNG_DURATION_INFINITE)

/* One sighting is not enough: a process that was frozen times out before libnng has seen the end of the connection. */
static void restart_if_stuck(char **argv) {
  static int sightings;
  int is_dead = 0;
  for (struct pollfd one = {.fd = 3, .events = POLLRDHUP}; one.fd < 64; one.fd++)
    is_dead |= poll(&one, 1, 0) == 1 && (one.revents & (POLLHUP | POLLRDHUP));
  sightings = is_dead ? sightings + 1 : 0;
  if (sightings == 2) execv(argv[0], argv);
}
