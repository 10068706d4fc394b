// A bad link without netem: IPv4 packets sent to the TUN device "bad" come back with their addresses swapped, which
// leaves all checksums valid. On the way they are delayed (and so reordered), lost, duplicated or damaged.
// Usage: badlink SEED. Input: "0" takes the link down, "1" brings it up; at its end the counts are printed as JSON.
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

enum { LOST_PERCENT = 4, DOUBLED_PERCENT = 2, DAMAGED_PERCENT = 1, LEAST_MS = 5, JITTER_MS = 25, SLOTS = 1024 };
enum { SOURCE_AT = 12, DESTINATION_AT = 16 };

static struct packet { long due_ms, number, length; unsigned char bytes[1500]; } slots[SLOTS];
static long packets, lost, doubled, damaged, reordered, newest;

static long now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static int chance(int percent, long *count) { return rand() % 100 < percent && ++*count; }

static void delay(const struct packet *packet) {
  for (struct packet *slot = slots; slot < slots + SLOTS; slot++) {
    if (slot->length > 0) continue;
    *slot = *packet;
    slot->due_ms = now_ms() + LEAST_MS + rand() % JITTER_MS;
    return;
  }
  lost++;
}

static void take(int tun, int up) {
  struct packet packet;
  unsigned char source[4];
  packet.length = read(tun, packet.bytes, sizeof packet.bytes);
  if (packet.length < 20 || packet.bytes[0] >> 4 != 4) return;
  packet.number = ++packets;
  if (chance(up ? LOST_PERCENT : 100, &lost)) return;
  memcpy(source, packet.bytes + SOURCE_AT, 4);
  memcpy(packet.bytes + SOURCE_AT, packet.bytes + DESTINATION_AT, 4);
  memcpy(packet.bytes + DESTINATION_AT, source, 4);
  if (chance(DAMAGED_PERCENT, &damaged)) packet.bytes[rand() % packet.length] ^= 1;
  if (chance(DOUBLED_PERCENT, &doubled)) delay(&packet);
  delay(&packet);
}

static void deliver(int tun) {
  long now = now_ms();
  for (struct packet *slot = slots; slot < slots + SLOTS; slot++) {
    if (slot->length == 0 || slot->due_ms > now) continue;
    if (write(tun, slot->bytes, slot->length) < 0) lost++;
    if (slot->number < newest) reordered++;
    else newest = slot->number;
    slot->length = 0;
  }
}

int main(int count, char **words) {
  struct ifreq device = {.ifr_name = "bad", .ifr_flags = IFF_TUN | IFF_NO_PI};
  int tun = open("/dev/net/tun", O_RDWR);
  if (count != 2 || tun < 0 || ioctl(tun, TUNSETIFF, &device) < 0) {
    perror("badlink");
    return 1;
  }
  srand(atoi(words[1]));
  for (char state = '1';; deliver(tun)) {
    struct pollfd ready[] = {{tun, POLLIN, 0}, {STDIN_FILENO, POLLIN, 0}};
    poll(ready, 2, 1);
    if (ready[0].revents) take(tun, state == '1');
    if (ready[1].revents && read(STDIN_FILENO, &state, 1) != 1) break;
  }
  printf("{\"packets\":%ld,\"lost\":%ld,\"doubled\":%ld,\"damaged\":%ld,\"reordered\":%ld}\n", packets, lost, doubled,
         damaged, reordered);
}
