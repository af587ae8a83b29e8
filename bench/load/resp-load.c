/*
 * Closed-loop load on a Redis port of 127.0.0.1. See resp-load.ts.
 *
 *     resp-load PORT CONNECTIONS KEYS WARMUP_SECONDS SECONDS REPLY_LINES MARK REQUEST
 *
 * Each connection sends REQUEST, with a random number below KEYS in the place of each MARK, and waits for REPLY_LINES
 * lines. At the end the program waits for all open replies, and prints its result as JSON.
 */

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

#define SILENCE_MS_MAX 15000
#define EVENTS_MAX 256

struct connection {
  int socket;
  int lines_left;
  int is_at_line_start;
  double sent;
};

static char *request;
static size_t request_bytes, mark_bytes, mark_count;
static char **marks;
static long keys;
static int reply_lines;

static float *latencies_ms;
static size_t measured, latency_capacity;

static void fail(const char *text) {
  fprintf(stderr, "%s\n", text);
  exit(1);
}

static double seconds_now(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec + now.tv_nsec / 1e9;
}

static void find_marks(const char *mark) {
  request_bytes = strlen(request);
  mark_bytes = strlen(mark);
  marks = calloc(request_bytes, sizeof *marks);
  for (char *at = strstr(request, mark); at != NULL; at = strstr(at + mark_bytes, mark)) marks[mark_count++] = at;
}

static void send_request(struct connection *connection) {
  for (size_t mark = 0; mark < mark_count; mark++) {
    long key = random() % keys;
    for (size_t digit = mark_bytes; digit > 0; digit--, key /= 10) marks[mark][digit - 1] = '0' + key % 10;
  }
  connection->lines_left = reply_lines;
  connection->sent = seconds_now();
  if (write(connection->socket, request, request_bytes) != (ssize_t)request_bytes) fail("a write has failed");
}

/* Returns whether the reply is complete. */
static int read_reply(struct connection *connection) {
  static char bytes[65536];
  ssize_t length = read(connection->socket, bytes, sizeof bytes - 1);
  if (length <= 0) fail("a connection was closed");
  bytes[length] = '\0';
  for (ssize_t at = 0; at < length; at++) {
    if (connection->is_at_line_start && bytes[at] == '-') fail(bytes + at);
    connection->is_at_line_start = bytes[at] == '\n';
    connection->lines_left -= connection->is_at_line_start;
  }
  if (connection->lines_left < 0) fail("a reply has too many lines");
  return connection->lines_left == 0;
}

static void open_connection(struct connection *connection, int port, int poller) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
  struct epoll_event event = {.events = EPOLLIN, .data.ptr = connection};
  int on = 1;
  connection->socket = socket(AF_INET, SOCK_STREAM, 0);
  connection->is_at_line_start = 1;
  setsockopt(connection->socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  if (connect(connection->socket, (struct sockaddr *)&address, sizeof address) != 0) fail("cannot connect");
  epoll_ctl(poller, EPOLL_CTL_ADD, connection->socket, &event);
}

static void record(double seconds) {
  if (measured == latency_capacity) {
    latency_capacity = 2 * latency_capacity + 65536;
    latencies_ms = realloc(latencies_ms, latency_capacity * sizeof *latencies_ms);
  }
  latencies_ms[measured++] = seconds * 1e3;
}

static int ascending(const void *a, const void *b) {
  return (*(const float *)a > *(const float *)b) - (*(const float *)a < *(const float *)b);
}

static double percentile(double share) {
  return measured == 0 ? 0 : latencies_ms[(size_t)((measured - 1) * share)];
}

int main(int count, char **arguments) {
  if (count != 9) fail("usage: resp-load PORT CONNECTIONS KEYS WARMUP_SECONDS SECONDS REPLY_LINES MARK REQUEST");
  int waiting = atoi(arguments[2]), poller = epoll_create1(0);
  struct connection *connections = calloc(waiting, sizeof *connections);
  keys = atol(arguments[3]);
  reply_lines = atoi(arguments[6]);
  request = arguments[8];
  find_marks(arguments[7]);
  srandom(getpid());
  for (int at = 0; at < waiting; at++) open_connection(connections + at, atoi(arguments[1]), poller);

  double start = seconds_now(), from = start + atof(arguments[4]), until = from + atof(arguments[5]);
  size_t answered = 0;
  for (int at = 0; at < waiting; at++) send_request(connections + at);
  while (waiting > 0) {
    struct epoll_event events[EVENTS_MAX];
    int ready = epoll_wait(poller, events, EVENTS_MAX, SILENCE_MS_MAX);
    if (ready == 0) fail("a reply never came");
    for (int at = 0; at < ready; at++) {
      struct connection *connection = events[at].data.ptr;
      if (!read_reply(connection)) continue;
      double now = seconds_now();
      answered++;
      if (now >= from && now < until) record(now - connection->sent);
      if (now < until) send_request(connection);
      else waiting--;
    }
  }
  double cores = (double)clock() / CLOCKS_PER_SEC / (seconds_now() - start);
  if (measured > 0) qsort(latencies_ms, measured, sizeof *latencies_ms, ascending);
  printf("{\"answered\":%zu,\"measured\":%zu,\"cpu\":%f,\"p50\":%f,\"p99\":%f,\"p999\":%f,\"max\":%f}\n", answered,
         measured, cores, percentile(0.5), percentile(0.99), percentile(0.999), percentile(1));
  return 0;
}
