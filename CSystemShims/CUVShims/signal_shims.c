// Signal handlers. They are in C because Swift may allocate or lock in any statement.
#define _GNU_SOURCE
#include "uv_shims.h"
#include <execinfo.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define COUNT(array) (sizeof(array) / sizeof *(array))

// The exit code that a shell reports for a process that the signal has killed.
static void exit_as_killed(int number) { _exit(128 + number); }

static int ends_at_signals;

void raftoral_end_first_process_at_signals(void) {
    ends_at_signals = getpid() == 1;
    raftoral_restore_signals();
}

void raftoral_restore_signals(void) {
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT};
    for (size_t index = 0; ends_at_signals && index < COUNT(numbers); index++) {
        struct sigaction present;
        if (sigaction(numbers[index], NULL, &present) == 0 && present.sa_handler == SIG_DFL) signal(numbers[index], exit_as_killed);
    }
}

static struct crash {
    int number;
    const char *name;
    char line[256];
    struct sigaction former;
} crashes[] = {{.number = SIGILL, .name = "SIGILL"},   {.number = SIGTRAP, .name = "SIGTRAP"}, {.number = SIGABRT, .name = "SIGABRT"},
               {.number = SIGSEGV, .name = "SIGSEGV"}, {.number = SIGBUS, .name = "SIGBUS"},   {.number = SIGFPE, .name = "SIGFPE"}};

// The time for the report: nobody may be reading standard error.
enum { REPORT_SECONDS_MAX = 2, FRAME_COUNT_MAX = 64 };
static volatile sig_atomic_t crash_number;

static void give_up_report(int unused) {
    (void)unused;
    // The process still ends by the signal of its crash, which the interrupted handler has blocked. PID 1 cannot.
    sigset_t blocked;
    sigemptyset(&blocked);
    sigaddset(&blocked, crash_number);
    signal(crash_number, SIG_DFL);
    pthread_sigmask(SIG_UNBLOCK, &blocked, NULL);
    raise(crash_number);
    exit_as_killed(crash_number);
}

static void report_crash(int number, siginfo_t *info, void *context) {
    (void)context;
    const struct crash *crash = crashes;
    while (crash->number != number) crash++;
    crash_number = number;
    signal(SIGALRM, give_up_report);
    alarm(REPORT_SECONDS_MAX);
    if (write(STDERR_FILENO, crash->line, strlen(crash->line)) > 0) {
        void *frames[FRAME_COUNT_MAX];
        backtrace_symbols_fd(frames, backtrace(frames, FRAME_COUNT_MAX), STDERR_FILENO);
    }
    alarm(0);
    sigaction(number, &crash->former, NULL);
    // A faulting instruction runs again after the return, so that a core dump or Swift's backtracer sees where it is.
    if (info->si_code > 0 && number != SIGTRAP) return;
    if (getpid() == 1) exit_as_killed(number);
    raise(number);
}

void raftoral_report_crashes(const char *program) {
    // The first call loads the unwinder, which a handler must not do.
    void *frame;
    backtrace(&frame, 1);
    // For an overflow of the main thread's stack.
    static char stack[64 << 10];
    stack_t present;
    if (sigaltstack(NULL, &present) == 0 && (present.ss_flags & SS_DISABLE)) {
        sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = sizeof stack}, NULL);
    }
    for (struct crash *crash = crashes; crash < crashes + COUNT(crashes); crash++) {
        snprintf(crash->line, sizeof crash->line, "%s has crashed with %s. Start it again, and report this backtrace:\n", program, crash->name);
        struct sigaction action = {.sa_sigaction = report_crash, .sa_flags = SA_SIGINFO | SA_ONSTACK};
        sigaction(crash->number, &action, &crash->former);
    }
}
