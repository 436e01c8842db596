// What the static libraries need of a glibc newer than 2.34. The definitions are weak, so that the linker may get this file twice.
#include <stdlib.h>
#include <unistd.h>

// Swift's runtime refers to hypotf, of which glibc 2.35 has a new version.
__attribute__((weak, visibility("hidden"))) float hypotf(float x, float y) {
    if (__builtin_isinf(x) || __builtin_isinf(y)) return __builtin_inff();
    return (float)__builtin_sqrt((double)x * x + (double)y * y);
}

// expat salts its hash tables with this function of glibc 2.36, which also aborts when the kernel gives no random bytes.
__attribute__((weak, visibility("hidden"))) void arc4random_buf(void *bytes, size_t count) {
    const size_t piece = 256;
    for (size_t done = 0; done < count; done += piece) {
        if (getentropy((char *)bytes + done, count - done < piece ? count - done : piece) != 0) abort();
    }
}
