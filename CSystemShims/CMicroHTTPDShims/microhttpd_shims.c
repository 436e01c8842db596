#include "microhttpd_shims.h"
#include <stdlib.h>
#include <unistd.h>

/// One connection. libmicrohttpd closes those that are silent; one that always says a little it would keep permanently.
typedef struct caller {
    struct caller *previous;
    struct caller *next;
    int descriptor;
    /// When it is cut: waiting for a request, or within one and its answer.
    int64_t deadline;
} caller;

struct raftoral_http_server {
    struct MHD_Daemon *daemon;
    raftoral_http_handler handler;
    void *context;
    raftoral_http_limits limits;
    unsigned int caller_count;
    /// A ring through all callers.
    caller callers;
    /// Of the last call, in milliseconds.
    int64_t now;
};

static enum MHD_Result answer(
    void *context, struct MHD_Connection *connection, const char *url, const char *method, const char *version,
    const char *body, size_t *body_byte_count, void **state) {
    (void)version;
    (void)body;
    // The first call comes before the body, which nobody wants; the last one after it.
    if (*state == NULL) {
        *state = context;
        return MHD_YES;
    }
    if (*body_byte_count > 0) {
        *body_byte_count = 0;
        return MHD_YES;
    }
    const raftoral_http_server *server = context;
    return server->handler(server->context, connection, method, url) ? MHD_YES : MHD_NO;
}

/// The time for a request, or for the next one, begins anew.
static void extend(const raftoral_http_server *server, caller *one) {
    if (one) one->deadline = server->now + 1000 * (int64_t)server->limits.timeout_seconds;
}

static caller *caller_of(struct MHD_Connection *connection) {
    const union MHD_ConnectionInfo *info = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT);
    return info ? info->socket_context : NULL;
}

static void connection_changed(
    void *context, struct MHD_Connection *connection, void **state, enum MHD_ConnectionNotificationCode code) {
    raftoral_http_server *server = context;
    if (code == MHD_CONNECTION_NOTIFY_STARTED) {
        const union MHD_ConnectionInfo *info = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD);
        caller *one = info ? malloc(sizeof *one) : NULL;
        *state = one;
        if (!one) return;
        one->descriptor = info->connect_fd;
        one->previous = server->callers.previous;
        one->next = &server->callers;
        one->previous->next = one;
        one->next->previous = one;
        server->caller_count += 1;
        extend(server, one);
    } else if (*state) {
        caller *one = *state;
        one->previous->next = one->next;
        one->next->previous = one->previous;
        server->caller_count -= 1;
        free(one);
        *state = NULL;
    }
}

/// The first line of a request has come.
static void *request_began(void *context, const char *uri, struct MHD_Connection *connection) {
    (void)uri;
    extend(context, caller_of(connection));
    return NULL;
}

static void request_ended(
    void *context, struct MHD_Connection *connection, void **state, enum MHD_RequestTerminationCode code) {
    (void)state;
    (void)code;
    extend(context, caller_of(connection));
}

raftoral_http_server *raftoral_http_start(raftoral_http_limits limits, raftoral_http_handler handler, void *context) {
    raftoral_http_server *server = calloc(1, sizeof *server);
    if (!server) return NULL;
    server->handler = handler;
    server->context = context;
    server->limits = limits;
    server->callers.previous = server->callers.next = &server->callers;
    server->daemon = MHD_start_daemon(
        MHD_USE_EPOLL | MHD_USE_NO_LISTEN_SOCKET, 0, NULL, NULL, answer, server,
        MHD_OPTION_CONNECTION_LIMIT, limits.connection_count_max,
        MHD_OPTION_PER_IP_CONNECTION_LIMIT, limits.connection_count_per_address_max,
        MHD_OPTION_CONNECTION_TIMEOUT, limits.timeout_seconds,
        MHD_OPTION_CONNECTION_MEMORY_LIMIT, limits.connection_memory_byte_count,
        MHD_OPTION_NOTIFY_CONNECTION, connection_changed, server,
        MHD_OPTION_URI_LOG_CALLBACK, request_began, server,
        MHD_OPTION_NOTIFY_COMPLETED, request_ended, server,
        MHD_OPTION_END);
    if (server->daemon) return server;
    free(server);
    return NULL;
}

int raftoral_http_descriptor(raftoral_http_server *server) {
    const union MHD_DaemonInfo *info = MHD_get_daemon_info(server->daemon, MHD_DAEMON_INFO_EPOLL_FD);
    return info ? info->epoll_fd : -1;
}

static caller *next_to_cut(const raftoral_http_server *server) {
    caller *found = NULL;
    for (caller *one = server->callers.next; one != &server->callers; one = one->next) {
        if (!found || one->deadline < found->deadline) found = one;
    }
    return found;
}

/// libmicrohttpd sees its end in the next run.
static void cut(caller *one) {
    (void)shutdown(one->descriptor, SHUT_RDWR);
    one->deadline = INT64_MAX;
}

void raftoral_http_accept(
    raftoral_http_server *server, int64_t now, int descriptor, const struct sockaddr *address, socklen_t byte_count) {
    server->now = now;
    if (server->caller_count >= server->limits.connection_count_max) {
        // Who has waited longest makes room, so that idle callers lock out nobody.
        caller *one = next_to_cut(server);
        if (one) cut(one);
        (void)MHD_run(server->daemon);
    }
    // Closes the descriptor when it does not take it.
    (void)MHD_add_connection(server->daemon, descriptor, address, byte_count);
}

int64_t raftoral_http_run(raftoral_http_server *server, int64_t now) {
    server->now = now;
    for (caller *one = server->callers.next; one != &server->callers; one = one->next) {
        if (one->deadline <= now) cut(one);
    }
    (void)MHD_run(server->daemon);
    int64_t wait = -1;
    MHD_UNSIGNED_LONG_LONG milliseconds = 0;
    if (MHD_get_timeout(server->daemon, &milliseconds) == MHD_YES) {
        wait = milliseconds > INT32_MAX ? INT32_MAX : (int64_t)milliseconds;
    }
    const caller *one = next_to_cut(server);
    if (!one || one->deadline == INT64_MAX) return wait;
    int64_t left = one->deadline > now ? one->deadline - now : 0;
    return wait < 0 || left < wait ? left : wait;
}

void raftoral_http_stop(raftoral_http_server *server) {
    MHD_stop_daemon(server->daemon);
    free(server);
}

bool raftoral_http_respond(
    struct MHD_Connection *connection, unsigned int status, const char *content_type, const char *allow,
    const void *bytes, size_t byte_count) {
    struct MHD_Response *response =
        MHD_create_response_from_buffer(byte_count, (void *)bytes, MHD_RESPMEM_MUST_COPY);
    if (!response) return false;
    bool is_complete = MHD_add_response_header(response, "Content-Type", content_type) == MHD_YES;
    is_complete &= MHD_add_response_header(response, "Cache-Control", "no-store") == MHD_YES;
    is_complete &= MHD_add_response_header(response, "X-Content-Type-Options", "nosniff") == MHD_YES;
    if (allow) is_complete &= MHD_add_response_header(response, "Allow", allow) == MHD_YES;
    if (is_complete) is_complete = MHD_queue_response(connection, status, response) == MHD_YES;
    MHD_destroy_response(response);
    return is_complete;
}
