/* Converts °C to °F, for the gateway of `tidegate init worker`. For NNG 1.11 or 2: cc -o worker worker.c -lnng
 * Usage: worker [ADDRESS]
 * If the variable OFFSET_FILE names a file, the number in it is added to each reading.
 * It also reads binary payloads behind their topic, if you add this rule to the bridge's `work`:
 *   { local_topic = "packed/+", frame = topic, nng_delimiter = "#", result_topic = "result/{1}" } */
#include <math.h>
#include <nng/nng.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#if NNG_MAJOR_VERSION < 2
#include <nng/protocol/reqrep0/rep.h>
#endif

#define PACKED "packed/"

/* Reads a number such as "21.5". Returns NAN for anything else. */
static double read_text(const char *payload, size_t size) {
  char text[64], *end;
  /* Devices written in C may send a closing NUL. */
  while (size > 0 && payload[size - 1] == '\0') size--;
  snprintf(text, sizeof text, "%.*s", (int) size, payload);
  double celsius = strtod(text, &end);
  return end > text && (size_t) (end - text) + strspn(end, " \t\r\n") == size ? celsius : NAN;
}

/* Reads the topic, "#" and two bytes: hundredths of a degree with a sign, big-endian. Returns NAN for anything else. */
static double read_packed(const char *frame, size_t size) {
  /* A topic never contains "#". The payload may contain any byte, even NUL, so string functions cannot read it. */
  const char *mark = memchr(frame, '#', size);
  if (mark == NULL || frame + size - (mark + 1) != 2) return NAN;
  /* The payload is not aligned, so read it byte by byte, or with memcpy(). */
  const uint8_t *payload = (const uint8_t *) mark + 1;
  return (int16_t) (payload[0] << 8 | payload[1]) / 100.0;
}

/* Stands for anything that may be away for a while, such as a database. Returns NAN if it is. */
static double read_offset(void) {
  const char *path = getenv("OFFSET_FILE");
  if (path == NULL) return 0;
  FILE *file = fopen(path, "r");
  if (file == NULL) return NAN;
  double offset;
  if (fscanf(file, "%lf", &offset) != 1) offset = NAN;
  fclose(file);
  return offset;
}

int main(int argc, char **argv) {
#if NNG_MAJOR_VERSION >= 2
  nng_init(NULL);
#endif
  const char *address = argc > 1 ? argv[1] : "ipc:///tmp/tidegate-work.ipc";
  nng_socket socket;
  nng_msg *request;
  int error = nng_rep0_open(&socket);
  if (error == 0) error = nng_socket_set_size(socket, NNG_OPT_RECVMAXSZ, 0);
  if (error == 0) error = nng_dial(socket, address, NULL, NNG_FLAG_NONBLOCK);
  while (error == 0 && (error = nng_recvmsg(socket, &request, 0)) == 0) {
    const char *frame = nng_msg_body(request);
    size_t size = nng_msg_len(request);
    int is_packed = size >= strlen(PACKED) && memcmp(frame, PACKED, strlen(PACKED)) == 0;
    double offset = read_offset();
    double fahrenheit = ((is_packed ? read_packed(frame, size) : read_text(frame, size)) + offset) * 1.8 + 32;
    nng_msg_free(request);
    /* Reply to every request. After !later the job comes again, and after !failed it becomes a dead letter. */
    char reply[64];
    if (isnan(offset)) strcpy(reply, "!later cannot read the offset");
    else if (!isfinite(fahrenheit)) strcpy(reply, "!failed not a number");
    else snprintf(reply, sizeof reply, "%g", fahrenheit);
    error = nng_send(socket, reply, strlen(reply), 0);
  }
  fprintf(stderr, "%s: %s\n", address, nng_strerror(error));
  return 1;
}
