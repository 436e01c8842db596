import RaftoralBase
import RaftoralCUVShims
import RaftoralLibC

/// The service manager that has started this process, as sd_notify(3) describes it. Confined to the loop.
///
/// The loop feeds its watchdog, so the manager ends a process whose loop stands still. A start may block the loop for as long as a
/// recovery or a migration takes. So until `didStart` another thread feeds the watchdog.
package final class Supervisor {
    /// The pause before a message that the service manager has not taken is sent again.
    private static let resendMilliseconds: UInt64 = 100

    private let socket: NotificationSocket
    private let clock: any RaftoralBase.Clock
    /// Nil: there is no watchdog for this process.
    private let intervalMilliseconds: UInt64?
    private var startFeeder: Task<Void, Never>?
    private var timer: (any ScheduledTimer)?
    /// The newest message of each kind, until the manager has taken it.
    private var unsentStatus: String?
    private var unsentState: String?
    private var resendTimer: (any ScheduledTimer)?

    /// Nil: the environment names no manager.
    package init?(environment: [String: String], clock: any RaftoralBase.Clock) {
        guard let socket = environment["NOTIFY_SOCKET"].flatMap(NotificationSocket.init) else { return nil }
        self.socket = socket
        self.clock = clock
        let isWatched = environment["WATCHDOG_PID"].map { Int32($0) == getpid() } ?? true
        let microseconds = environment["WATCHDOG_USEC"].flatMap { UInt64($0) } ?? 0
        // Often, so that a pause of the loop may take nearly the whole timeout.
        intervalMilliseconds = isWatched && microseconds > 0 ? min(max(microseconds / 4_000, 10), 1_000) : nil
        guard let interval = intervalMilliseconds else { return }
        startFeeder = Task.detached {
            while !Task.isCancelled {
                socket.send("WATCHDOG=1")
                try? await Task.sleep(for: .milliseconds(interval))
            }
        }
    }

    /// From now on the loop feeds the watchdog.
    package func didStart() {
        startFeeder?.cancel()
        timer?.cancel()
        feed()
    }

    /// Lets `systemctl start` return.
    package func reportReady() { report(state: "READY=1") }

    /// Sets the text of `systemctl status`. A line break in it would begin another assignment.
    package func report(status: String) {
        unsentStatus = "STATUS=" + String(decoding: status.utf8.map { $0 < 0x20 ? 0x20 : $0 }, as: UTF8.self)
        sendUnsent()
    }

    package func willStop() { report(state: "STOPPING=1") }

    package func close() {
        startFeeder?.cancel()
        timer?.cancel()
        resendTimer?.cancel()
    }

    private func report(state: String) {
        unsentState = state
        sendUnsent()
    }

    private func sendUnsent() {
        resendTimer?.cancel()
        if let unsentStatus, socket.send(unsentStatus) { self.unsentStatus = nil }
        if let unsentState, socket.send(unsentState) { self.unsentState = nil }
        guard unsentStatus != nil || unsentState != nil else { return }
        resendTimer = clock.schedule(after: .milliseconds(Self.resendMilliseconds)) { [weak self] in self?.sendUnsent()
        }
    }

    private func feed() {
        guard let intervalMilliseconds else { return }
        socket.send("WATCHDOG=1")
        timer = clock.schedule(after: .milliseconds(intervalMilliseconds)) { [weak self] in self?.feed() }
    }
}

/// Keeps its descriptor: a process that has used up all others is not frozen.
private final class NotificationSocket: Sendable {
    private let descriptor: Int32
    private let path: [UInt8]

    /// - Parameter name: a path, or `@` and a name in the abstract namespace.
    init?(_ name: String) {
        guard name.hasPrefix("/") || name.hasPrefix("@"),
            name.utf8.count <= MemoryLayout.size(ofValue: sockaddr_un().sun_path)
        else { return nil }
        let descriptor = raftoral_open_local_datagrams()
        guard descriptor >= 0 else { return nil }
        self.descriptor = descriptor
        path = name.hasPrefix("@") ? [0] + name.utf8.dropFirst() : Array(name.utf8)
    }

    deinit { _ = close(descriptor) }

    /// Never waits. False: the manager has not taken the message, as when its queue is full.
    @discardableResult
    func send(_ message: String) -> Bool {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path) }
        let byteCount = socklen_t(MemoryLayout<sa_family_t>.size + path.count)
        return withUnsafePointer(to: address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                sendto(descriptor, message, message.utf8.count, Int32(MSG_NOSIGNAL), $0, byteCount) >= 0
            }
        }
    }
}
