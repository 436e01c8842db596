"""Gives a program another wall clock than the machine's."""

import shutil
import subprocess

from support.nodes import PATIENCE

SOURCE = """
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t id, struct timespec *now) {
    if (syscall(SYS_clock_gettime, id, now) != 0) return -1;
    now->tv_sec += id == CLOCK_REALTIME ? SHIFT : 0;
    return 0;
}
"""


def shifted_clock(folder, seconds):
    """Returns the path of a library for LD_PRELOAD."""
    compiler = shutil.which("clang") or shutil.which("cc")
    assert compiler, "no C compiler: the Swift toolchain's clang has to be on the PATH"
    library = str(folder / f"clock{seconds}.so")
    words = [compiler, "-shared", "-fPIC", f"-DSHIFT={seconds}", "-o", library, "-xc", "-"]
    subprocess.run(words, input=SOURCE, text=True, check=True, timeout=PATIENCE)
    return library
