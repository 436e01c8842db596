import FoundationEssentials
import Glibc
import RaftoralBase

/// A node that this process has started as a process of its own. It ends with this process, however that ends.
final class ChildNode {
    let address: HostPort
    /// What the node has written to standard error.
    let logPath: String
    /// Nil while it does not run.
    private(set) var pid: pid_t?
    private let arguments: [String]
    private var lifeline: Int32 = -1

    init(address: HostPort, arguments: [String], logPath: String) {
        self.address = address
        self.arguments = arguments
        self.logPath = logPath
    }

    func start() throws(ClientFailure) {
        var ends: [Int32] = [-1, -1]
        guard pipe(&ends) == 0 else { throw failure(errno) }
        defer { close(ends[0]) }
        for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
        lifeline = ends[1]
        let child = try spawn(input: ends[0])
        pid = child
        // When the writing end closes, the kernel sends SIGIO to the owner of the reading end, which ends it: pipe(7).
        _ = fcntl(ends[0], F_SETOWN, child)
        _ = fcntl(ends[0], F_SETFL, O_ASYNC)
    }

    /// Once, after the process has ended: whether it ended with an error of its own, not by a signal from outside.
    func takeFailed() -> Bool? {
        var status: Int32 = 0
        guard let pid, waitpid(pid, &status, WNOHANG) != 0 else { return nil }
        release()
        return status & 0x7F == 0 && status != 0
    }

    /// A node loses nothing by this, and there is nobody left to hand its work to.
    func kill() {
        guard let pid else { return }
        Glibc.kill(pid, SIGKILL)
        while waitpid(pid, nil, 0) < 0, errno == EINTR {}
        release()
    }

    private func release() {
        close(lifeline)
        pid = nil
    }

    private func spawn(input: Int32) throws(ClientFailure) -> pid_t {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO)
        posix_spawn_file_actions_addopen(&actions, STDOUT_FILENO, "/dev/null", O_WRONLY, 0)
        posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, logPath, O_WRONLY | O_CREAT | O_TRUNC, 0o600)
        // In a process group of its own, Ctrl+C does not reach it.
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETPGROUP))

        let program = (try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe")) ?? "raftoral"
        let variables = ProcessInfo.processInfo.environment.filter { !$0.key.hasPrefix("RAFTORAL_") }
        var words = ([program] + arguments).map { strdup($0) } + [nil]
        var environment = variables.map { strdup("\($0.key)=\($0.value)") } + [nil]
        defer { for text in words + environment { free(text) } }
        var child = pid_t()
        let code = posix_spawnp(&child, program, &actions, &attributes, &words, &environment)
        guard code == 0 else { throw failure(code) }
        return child
    }

    private func failure(_ code: Int32) -> ClientFailure {
        ClientFailure("cannot start the node at \(address): \(String(cString: strerror(code)))")
    }
}
