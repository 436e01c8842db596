// The gRPC client of the load generators. It connects only to loopback addresses.
#pragma once
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <nghttp2/nghttp2.h>
#include <poll.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "protobuf.h"

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_REALTIME, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

enum { OK = 0, DEADLINE_EXCEEDED = 4, NOT_FOUND = 5, RESOURCE_EXHAUSTED = 8, ABORTED = 10, UNAVAILABLE = 14 };

typedef struct Call Call;
struct Call {
  char path[128], problem[200];
  const char *timeout;
  Buffer request, response;
  size_t sentCount;
  int status, failureCount;
  bool isOver;
  void (*handler)(Call *, Field answer);  // none: somebody waits for `isOver`
  long run;
  void *context;
  struct Connection *connection;  // none: the connections take turns
  double firstFailure, retryTime;
  Call *next;
};

typedef struct Connection { int socket; nghttp2_session *session; Buffer output; size_t sentCount; } Connection;

static const char *address;
static long connectionCount = 8, turnMilliseconds = 20;
static Connection *connections;
static Call *retries;
static long retryCount;

static ssize_t readRequest(nghttp2_session *session, int32_t stream, uint8_t *to, size_t room, uint32_t *flags,
                           nghttp2_data_source *source, void *unused) {
  Call *call = source->ptr;
  size_t count = call->request.count - call->sentCount < room ? call->request.count - call->sentCount : room;
  memcpy(to, call->request.bytes + call->sentCount, count);
  if ((call->sentCount += count) == call->request.count) *flags |= NGHTTP2_DATA_FLAG_EOF;
  return count;
}

static void submitOn(Connection *connection, Call *call) {
#define HEADER(name, value) {(uint8_t *)name, (uint8_t *)(value), strlen(name), strlen(value), 0}
  nghttp2_nv headers[] = {
    HEADER(":method", "POST"), HEADER(":scheme", "http"), HEADER(":path", call->path), HEADER(":authority", address),
    HEADER("content-type", "application/grpc"), HEADER("te", "trailers"), HEADER("grpc-timeout", call->timeout),
  };
  nghttp2_data_provider body = {.source.ptr = call, .read_callback = readRequest};
  call->sentCount = call->response.count = 0;
  call->status = UNAVAILABLE;
  call->isOver = false;
  if (nghttp2_submit_request(connection->session, NULL, headers, sizeof headers / sizeof *headers, &body, call) < 0)
    die(1, "cannot begin a call");
}

static void submit(Call *call) {
  static unsigned turn;
  submitOn(call->connection ? call->connection : &connections[turn++ % connectionCount], call);
}

/// Empties `request`. A method without a slash is one of WorkflowService.
static Call *makeCall(const char *method, Buffer *request) {
  Call *call = calloc(1, sizeof *call);
  uint8_t head[5] = {0, request->count >> 24, request->count >> 16, request->count >> 8, request->count};
  snprintf(call->path, sizeof call->path, "%s%s", *method == '/' ? "" : "/temporal.api.workflowservice.v1.WorkflowService/", method);
  call->timeout = "70S";
  put(&call->request, head, 5);
  put(&call->request, request->bytes, request->count);
  free(request->bytes);
  *request = (Buffer){0};
  return call;
}

static Field answerOf(Call *call) {
  return call->response.count < 5 ? (Field){0} : (Field){.bytes = call->response.bytes + 5, .count = call->response.count - 5};
}

static void release(Call *call) { free(call->request.bytes); free(call->response.bytes); free(call); }

static int onHeader(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name, size_t nameCount,
                    const uint8_t *value, size_t valueCount, uint8_t flags, void *unused) {
  Call *call = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
  if (call && !strcmp((char *)name, "grpc-status")) call->status = atoi((char *)value);
  if (call && !strcmp((char *)name, "grpc-message")) snprintf(call->problem, sizeof call->problem, "%s", value);
  return 0;
}

static int onData(nghttp2_session *session, uint8_t flags, int32_t stream, const uint8_t *bytes, size_t count, void *unused) {
  Call *call = nghttp2_session_get_stream_user_data(session, stream);
  if (call) put(&call->response, bytes, count);
  return 0;
}

static bool isTransient(Call *call) {
  return call->status == RESOURCE_EXHAUSTED || call->status == UNAVAILABLE || call->status == DEADLINE_EXCEEDED;
}

/// Each program defines after how many seconds a failed call is repeated. With 0, its handler gets the failure.
static double retryPause(Call *call);

static int onClose(nghttp2_session *session, int32_t stream, uint32_t code, void *unused) {
  Call *call = nghttp2_session_get_stream_user_data(session, stream);
  if (!call) return 0;
  call->isOver = true;
  if (!call->handler) return 0;
  if (call->status != OK && !call->failureCount++) call->firstFailure = now();
  double pause = call->status == OK ? 0 : retryPause(call);
  if (pause > 0) {
    call->retryTime = now() + pause;
    call->next = retries;
    retries = call;
    retryCount++;
    return 0;
  }
  call->handler(call, answerOf(call));
  release(call);
  return 0;
}

static void dial(Connection *connection) {
  struct sockaddr_in to = {.sin_family = AF_INET};
  char host[64];
  int port, one = 1;
  if (sscanf(address, "%63[^:]:%d", host, &port) != 2 || inet_pton(AF_INET, host, &to.sin_addr) != 1
      || ntohl(to.sin_addr.s_addr) >> 24 != 127)
    die(2, "the address has to be 127.x.x.x:PORT");
  to.sin_port = htons(port);
  connection->socket = socket(AF_INET, SOCK_STREAM, 0);
  if (connect(connection->socket, (void *)&to, sizeof to)) die(1, "%s: %s", address, strerror(errno));
  setsockopt(connection->socket, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
  fcntl(connection->socket, F_SETFL, O_NONBLOCK);
  nghttp2_session_callbacks *callbacks;
  nghttp2_session_callbacks_new(&callbacks);
  nghttp2_session_callbacks_set_on_header_callback(callbacks, onHeader);
  nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, onData);
  nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, onClose);
  nghttp2_session_client_new(&connection->session, callbacks, NULL);
  nghttp2_session_callbacks_del(callbacks);
  nghttp2_settings_entry window = {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, 4 << 20};
  nghttp2_submit_settings(connection->session, 0, &window, 1);
  nghttp2_session_set_local_window_size(connection->session, 0, 0, 16 << 20);
}

static void flush(Connection *connection) {
  const uint8_t *bytes;
  for (ssize_t count; (count = nghttp2_session_mem_send(connection->session, &bytes)) > 0;) put(&connection->output, bytes, count);
  while (connection->sentCount < connection->output.count) {
    ssize_t count = write(connection->socket, connection->output.bytes + connection->sentCount,
                          connection->output.count - connection->sentCount);
    if (count < 0 && errno == EAGAIN) return;
    if (count < 0) die(1, "%s: %s", address, strerror(errno));
    connection->sentCount += count;
  }
  connection->output.count = connection->sentCount = 0;
}

/// Writes, waits, reads.
static void exchange(Connection *some, int count, int milliseconds) {
  struct pollfd sockets[count];
  uint8_t input[1 << 18];
  for (int i = 0; i < count; i++) {
    flush(&some[i]);
    sockets[i] = (struct pollfd){some[i].socket, POLLIN | (some[i].output.count ? POLLOUT : 0), 0};
  }
  poll(sockets, count, milliseconds);
  for (int i = 0; i < count; i++) {
    if (!(sockets[i].revents & ~POLLOUT)) continue;
    ssize_t got = read(some[i].socket, input, sizeof input);
    if (got == 0 || (got < 0 && errno != EAGAIN)) die(1, "%s has closed the connection", address);
    if (got > 0 && nghttp2_session_mem_recv(some[i].session, input, got) < 0) die(1, "error of HTTP/2");
  }
}

static void turn(void) {
  double time = now();
  for (Call **place = &retries; *place;) {
    Call *call = *place;
    if (call->retryTime > time) { place = &call->next; continue; }
    *place = call->next;
    submit(call);
  }
  exchange(connections, connectionCount, turnMilliseconds);
}
