import Glibc

/// Standard input, output and error.
enum StandardDescriptors {
    /// Opens those that are closed, as after `>&-`. The next file to be opened would get their numbers, and the lines of the
    /// program would be written into it.
    static func open() {
        for descriptor in [STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO] where fcntl(descriptor, F_GETFD) < 0 {
            // The lowest free number is this one: those below are open by now.
            _ = Glibc.open("/dev/null", O_RDWR)
        }
    }
}
