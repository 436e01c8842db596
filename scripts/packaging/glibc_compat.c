// Swift's static runtime refers to hypotf, of which glibc 2.35 has a new version. With this definition, the program does not need it.
// Weak, so that the linker may get this file twice.
__attribute__((weak, visibility("hidden"))) float hypotf(float x, float y) {
    if (__builtin_isinf(x) || __builtin_isinf(y)) return __builtin_inff();
    return (float)__builtin_sqrt((double)x * x + (double)y * y);
}
