/*
 * Open-loop load on a port of 127.0.0.1. See open-load.ts.
 *
 *     open-load PORT CONNECTIONS_MAX TIMEOUT_SECONDS REPLY_LINES MARK REQUEST RATE:SECONDS...
 *
 * Calls arrive at each RATE for SECONDS, however long the earlier ones wait. A call takes an idle connection or opens
 * one, sends REQUEST with random digits in the place of MARK, and closes the connection at its timeout. Latencies and
 * timeouts count from the scheduled time. REPLY_LINES is the number of lines in a Redis reply, or 0 for HTTP. At the
 * end the program prints a line of JSON for each rate.
 */

#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#define FIRST_RATE_ARGUMENT 7
/* A generator that is behind its schedule starts this many calls, and then reads replies again. */
#define STARTS_MAX 256
#define EVENTS_MAX 1024
#define REPLY_BYTES_MAX 2048
/* Each source address has about 28,000 ports, and a closed connection keeps its port for a minute. */
#define SOURCE_ADDRESSES 64

enum outcome { PENDING, SERVED, REFUSED, TIMED_OUT, FAILED, UNSENT, OUTCOMES };

struct call {
  double due;
  float lag_ms, latency_ms;
  enum outcome outcome;
  struct connection *connection;
};

struct connection {
  /* -1 once the server has closed an idle connection. */
  int socket;
  bool is_connecting;
  /* NULL while the connection is idle. */
  struct call *call;
  struct connection *next_idle;
  size_t reply_bytes;
  char reply[REPLY_BYTES_MAX];
};

static int port, poller, connections_left, reply_lines;
static double timeout_seconds;
static char *request, *mark;
static size_t request_bytes, mark_bytes;
static struct connection *idle;

static void fail(const char *text) {
  fprintf(stderr, "%s\n", text);
  exit(1);
}

static double seconds_now(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec + now.tv_nsec / 1e9;
}

static void close_socket(struct connection *connection) {
  close(connection->socket);
  connection->socket = -1;
  connections_left++;
}

static void finish(struct connection *connection, enum outcome outcome, bool keeps_connection) {
  struct call *call = connection->call;
  double seconds = seconds_now() - call->due;
  call->outcome = outcome == SERVED && seconds > timeout_seconds ? TIMED_OUT : outcome;
  call->latency_ms = seconds * 1e3;
  if (keeps_connection) {
    connection->call = NULL;
    connection->next_idle = idle;
    idle = connection;
  } else {
    close_socket(connection);
    free(connection);
  }
}

static void send_request(struct connection *connection) {
  for (size_t digit = 0; digit < mark_bytes; digit++) mark[digit] = '0' + random() % 10;
  connection->is_connecting = false;
  if (send(connection->socket, request, request_bytes, MSG_NOSIGNAL) != (ssize_t)request_bytes)
    finish(connection, FAILED, false);
}

static struct connection *take_idle(void) {
  while (idle != NULL) {
    struct connection *connection = idle;
    idle = connection->next_idle;
    if (connection->socket >= 0) return connection;
    free(connection);
  }
  return NULL;
}

/* Returns NULL at CONNECTIONS_MAX, and if this process has no file descriptor or no port left. */
static struct connection *open_connection(void) {
  struct sockaddr_in from = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK + random() % SOURCE_ADDRESSES)}};
  struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
  int on = 1, opened = connections_left > 0 ? socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0) : -1;
  if (opened < 0) return NULL;
  setsockopt(opened, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &on, sizeof on);
  if (bind(opened, (struct sockaddr *)&from, sizeof from) != 0) fail("cannot bind to a loopback address");
  if (connect(opened, (struct sockaddr *)&to, sizeof to) != 0 && errno == EADDRNOTAVAIL) {
    close(opened);
    return NULL;
  }
  struct connection *connection = malloc(sizeof *connection);
  struct epoll_event event = {.events = EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET, .data.ptr = connection};
  connection->socket = opened;
  connection->is_connecting = true;
  connections_left--;
  epoll_ctl(poller, EPOLL_CTL_ADD, opened, &event);
  return connection;
}

static void start(struct call *call) {
  call->lag_ms = (seconds_now() - call->due) * 1e3;
  call->connection = take_idle();
  if (call->connection == NULL) call->connection = open_connection();
  if (call->connection == NULL) {
    call->outcome = UNSENT;
    return;
  }
  call->connection->call = call;
  call->connection->reply_bytes = 0;
  if (!call->connection->is_connecting) send_request(call->connection);
}

static bool starts_with(const char *text, const char *prefix) {
  return strncmp(text, prefix, strlen(prefix)) == 0;
}

static enum outcome parse_http(const char *reply) {
  static const char LENGTH[] = "\r\ncontent-length:", HEAD_END[] = "\r\n\r\n";
  const char *head_end = strstr(reply, HEAD_END), *length = strcasestr(reply, LENGTH);
  if (head_end == NULL) return PENDING;
  const char *body = head_end + strlen(HEAD_END);
  bool is_complete =
      length == NULL ? strstr(head_end, "\r\n0\r\n\r\n") != NULL : (long)strlen(body) >= atol(length + strlen(LENGTH));
  if (!is_complete) return PENDING;
  if (starts_with(reply, "HTTP/1.1 200")) return SERVED;
  return starts_with(reply, "HTTP/1.1 429") || strstr(body, "\"OVERLOADED\"") != NULL ? REFUSED : FAILED;
}

static enum outcome parse_redis(const char *reply) {
  int lines = 0;
  for (const char *end; (end = strchr(reply, '\n')) != NULL; reply = end + 1, lines++) {
    if (starts_with(reply, "-OVERLOADED") || starts_with(reply, "-ERR max number of clients")) return REFUSED;
    if (*reply == '-') return FAILED;
  }
  return lines < reply_lines ? PENDING : SERVED;
}

static bool is_reusable(const char *reply, enum outcome outcome) {
  if (reply_lines == 0) return strcasestr(reply, "\r\nconnection: close") == NULL;
  /* After an error, the replies to the rest of a pipeline could be taken for those of the next call. */
  return outcome == SERVED || (reply_lines == 1 && starts_with(reply, "-OVERLOADED"));
}

static void read_reply(struct connection *connection, bool is_closed) {
  char *reply = connection->reply;
  ssize_t length = read(connection->socket, reply + connection->reply_bytes, REPLY_BYTES_MAX - 1 - connection->reply_bytes);
  if (length > 0) connection->reply_bytes += length;
  if (connection->reply_bytes == REPLY_BYTES_MAX - 1) fail("a reply is too long");
  reply[connection->reply_bytes] = '\0';
  enum outcome outcome = reply_lines == 0 ? parse_http(reply) : parse_redis(reply);
  if (outcome != PENDING) finish(connection, outcome, !is_closed && is_reusable(reply, outcome));
  else if (is_closed) finish(connection, FAILED, false);
}

static void handle(struct connection *connection, uint32_t events) {
  bool is_closed = events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR);
  if (connection->call == NULL) {
    if (is_closed) close_socket(connection);
  } else if (connection->is_connecting && !is_closed) send_request(connection);
  else read_reply(connection, is_closed);
}

static void run(struct call *calls, struct call *end) {
  /* The timeout of epoll_wait counts whole milliseconds, which would add to each latency. */
  int timer = timerfd_create(CLOCK_MONOTONIC, 0);
  epoll_ctl(poller, EPOLL_CTL_ADD, timer, &(struct epoll_event){.events = EPOLLIN, .data.ptr = NULL});
  for (struct call *next = calls, *oldest = calls;;) {
    double now = seconds_now();
    for (int left = STARTS_MAX; left > 0 && next < end && next->due <= now; left--) start(next++);
    for (; oldest < next && (oldest->outcome != PENDING || oldest->due + timeout_seconds <= now); oldest++)
      if (oldest->outcome == PENDING) finish(oldest->connection, TIMED_OUT, false);
    if (oldest == end) return;
    double wake = oldest->due + timeout_seconds;
    if (next < end && next->due < wake) wake = next->due;
    struct itimerspec alarm = {.it_value = {(time_t)wake, (wake - (time_t)wake) * 1e9}};
    timerfd_settime(timer, TFD_TIMER_ABSTIME, &alarm, NULL);
    struct epoll_event events[EVENTS_MAX];
    int ready = epoll_wait(poller, events, EVENTS_MAX, -1);
    for (int at = 0; at < ready; at++)
      if (events[at].data.ptr != NULL) handle(events[at].data.ptr, events[at].events);
  }
}

static int ascending(const void *a, const void *b) {
  return (*(const float *)a > *(const float *)b) - (*(const float *)a < *(const float *)b);
}

static void report(const struct call *calls, long length) {
  long counts[OUTCOMES] = {0};
  float lag_ms = 0, *latencies_ms = calloc(length + 1, sizeof *latencies_ms);
  for (const struct call *call = calls; call < calls + length; call++) {
    if (call->outcome == SERVED) latencies_ms[counts[SERVED]] = call->latency_ms;
    if (call->lag_ms > lag_ms) lag_ms = call->lag_ms;
    counts[call->outcome]++;
  }
  long served = counts[SERVED];
  qsort(latencies_ms, served, sizeof *latencies_ms, ascending);
  printf("{\"served\":%ld,\"refused\":%ld,\"timedOut\":%ld,\"failed\":%ld,\"unsent\":%ld,\"lagMs\":%f", served,
         counts[REFUSED], counts[TIMED_OUT], counts[FAILED], counts[UNSENT], lag_ms);
  if (served > 0) printf(",\"p50\":%f,\"p99\":%f", latencies_ms[served / 2], latencies_ms[served * 99 / 100]);
  printf("}\n");
  free(latencies_ms);
}

int main(int count, char **arguments) {
  if (count <= FIRST_RATE_ARGUMENT)
    fail("usage: open-load PORT CONNECTIONS_MAX TIMEOUT_SECONDS REPLY_LINES MARK REQUEST RATE:SECONDS...");
  port = atoi(arguments[1]);
  connections_left = atoi(arguments[2]);
  timeout_seconds = atof(arguments[3]);
  reply_lines = atoi(arguments[4]);
  request = arguments[6];
  request_bytes = strlen(request);
  mark = strstr(request, arguments[5]);
  mark_bytes = mark == NULL ? 0 : strlen(arguments[5]);
  poller = epoll_create1(0);

  int steps = count - FIRST_RATE_ARGUMENT;
  long lengths[steps], total = 0;
  double rate, seconds[steps];
  for (int step = 0; step < steps; step++) {
    if (sscanf(arguments[FIRST_RATE_ARGUMENT + step], "%lf:%lf", &rate, seconds + step) != 2) fail("expected RATE:SECONDS");
    lengths[step] = rate * seconds[step] + 0.5;
    total += lengths[step];
  }
  struct call *calls = calloc(total, sizeof *calls), *end = calls;
  if (calls == NULL) fail("too many calls");
  double from = seconds_now();
  for (int step = 0; step < steps; from += seconds[step++])
    for (long at = 0; at < lengths[step]; at++) end++->due = from + seconds[step] * at / lengths[step];
  run(calls, end);
  for (int step = 0; step < steps; calls += lengths[step++]) report(calls, lengths[step]);
  return 0;
}
