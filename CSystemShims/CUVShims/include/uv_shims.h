// What Swift cannot write by itself: casts to libuv's abstract types, arrays that end a struct, GNU functions.
#pragma once
#include <dirent.h>
#include <uv.h>

/// Any `uv_*_t` handle as the abstract handle.
static inline uv_handle_t *_Nonnull raftoral_uv_handle(void *_Nonnull handle) {
    return (uv_handle_t *)handle;
}

static inline uv_stream_t *_Nonnull raftoral_uv_stream(uv_tcp_t *_Nonnull tcp) {
    return (uv_stream_t *)tcp;
}

/// Any `uv_*_t` request as the abstract request.
static inline uv_req_t *_Nonnull raftoral_uv_request(void *_Nonnull request) {
    return (uv_req_t *)request;
}

static inline const char *_Nonnull raftoral_directory_entry_name(const struct dirent *_Nonnull entry) {
    return entry->d_name;
}

/// Makes `uv_metrics_idle_time` count.
void raftoral_measure_idle_time(uv_loop_t *_Nonnull loop);

/// accept4 for a non-blocking socket that is closed on exec; -1 and errno when there is none.
int raftoral_accept(int listener, struct sockaddr *_Nonnull address, socklen_t *_Nonnull byte_count);

/// O_DIRECT, which is there for GNU sources only.
extern const int raftoral_open_direct;

/// fallocate. Unlike posix_fallocate, it fails if the file system does not support it.
int raftoral_allocate(int descriptor, off_t offset, off_t byte_count);

/// sync_file_range.
int raftoral_write_back(int descriptor, off_t offset, off_t byte_count, int waits);

/// Releases the memory that is free in the heap. Any thread may call it.
void raftoral_release_heap(void);

/// Unmaps the pages of the program and its libraries: those that are needed again come back from the system's memory, and
/// those that only the start needed do not.
void raftoral_release_program(void);

/// A descriptor that is readable from `raftoral_send_wake`, by any thread, to `raftoral_take_wake`; -1 and errno when there
/// is none.
int raftoral_open_wake(void);
void raftoral_send_wake(int descriptor);
void raftoral_take_wake(int descriptor);

/// A datagram socket of the Unix domain that never blocks; -1 and errno when there is none. Swift finds the constants for it only
/// for some orders in which Glibc and libuv are imported.
int raftoral_open_local_datagrams(void);

/// Makes PID 1 exit at SIGINT, SIGTERM, SIGHUP and SIGQUIT. The kernel drops the signals for which that process has no handler.
void raftoral_end_first_process_at_signals(void);

/// Does that again, if it was asked for: libuv resets a signal to its default action when it stops watching it.
void raftoral_restore_signals(void);

/// At SIGILL, SIGSEGV and the like, writes a line that begins with `program` and a backtrace to standard error. The former action
/// of the signal follows.
void raftoral_report_crashes(const char *_Nonnull program);
