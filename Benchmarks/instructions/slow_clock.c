// A library for LD_PRELOAD that slows the clocks of a node 200 times. Under callgrind, the node's timers then cost as little for
// each operation as they do at full speed, and no count depends on how busy the machine is.
//
// The file that SLOW_SINCE names has 8 bytes: 0, or the nanoseconds of CLOCK_MONOTONIC from which on the clocks are slow.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <unistd.h>

enum { FACTOR = 200, BILLION = 1000000000, SLOWED_MILLISECONDS_MAX = 1000000 };

static volatile long *since;
static int (*real_clock_gettime)(clockid_t, struct timespec *);
static int (*real_epoll_pwait)(int, struct epoll_event *, int, int, const sigset_t *);

__attribute__((constructor)) static void initialize(void) {
    since = mmap(NULL, sizeof *since, PROT_READ, MAP_SHARED, open(getenv("SLOW_SINCE"), O_RDONLY), 0);
    real_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
    real_epoll_pwait = dlsym(RTLD_NEXT, "epoll_pwait");
}

static long nanoseconds(struct timespec time) { return time.tv_sec * BILLION + time.tv_nsec; }

int clock_gettime(clockid_t id, struct timespec *time) {
    // The constructors of other libraries may read a clock first.
    if (!real_clock_gettime) initialize();
    int failed = real_clock_gettime(id, time);
    if (failed || !*since || id < 0 || id == CLOCK_PROCESS_CPUTIME_ID || id == CLOCK_THREAD_CPUTIME_ID) return failed;
    struct timespec now = *time;
    if (id != CLOCK_MONOTONIC) real_clock_gettime(CLOCK_MONOTONIC, &now);
    long passed = nanoseconds(now) - *since;
    long slow = nanoseconds(*time) - (passed > 0 ? passed - passed / FACTOR : 0);
    *time = (struct timespec){slow / BILLION, slow % BILLION};
    return 0;
}

int epoll_pwait(int set, struct epoll_event *events, int count, int timeout, const sigset_t *mask) {
    int is_slowed = *since && timeout > 0 && timeout < SLOWED_MILLISECONDS_MAX;
    return real_epoll_pwait(set, events, count, is_slowed ? FACTOR * timeout : timeout, mask);
}

int epoll_wait(int set, struct epoll_event *events, int count, int timeout) { return epoll_pwait(set, events, count, timeout, NULL); }

// The kernel's clock is not slowed, so a timer for a point in time would expire at once. It is postponed beyond the measurement.
int timerfd_settime(int timer, int flags, const struct itimerspec *wanted, struct itimerspec *former) {
    struct itimerspec later = *wanted;
    if (*since && later.it_value.tv_sec) later.it_value.tv_sec += 3600;
    return syscall(SYS_timerfd_settime, timer, flags, &later, former);
}
