import RaftoralBase
import RaftoralNode
import RaftoralReactor

/// Decides when `systemctl start` returns, and what `systemctl status` shows. Confined to the loop.
///
/// The command returns once the node is ready, so that a loop over the machines is a rolling restart. It also returns when the
/// node cannot become ready by itself, because the same loop has yet to start the other nodes.
final class ServiceState {
    /// The interval between readiness checks of a node under systemd.
    private static let intervalMilliseconds: UInt64 = 250

    private let supervisor: Supervisor
    private let clock: any RaftoralBase.Clock
    private var status = ""
    private var isReported = false
    /// For how long the node has not been catching up. It counts looks, so a blocked loop adds nothing.
    private var idleMilliseconds: UInt64 = 0
    private var timer: (any ScheduledTimer)?

    init(_ supervisor: Supervisor, clock: any RaftoralBase.Clock) {
        (self.supervisor, self.clock) = (supervisor, clock)
    }

    /// Shows the text, and lets `systemctl start` return.
    func settle(as text: String) {
        show(text)
        if !isReported { supervisor.reportReady() }
        isReported = true
    }

    /// Follows the node until `close`.
    func watch(_ node: Node) {
        let reasons = node.unreadyReasons
        let text = reasons.isEmpty ? "Ready" : "Not ready: " + reasons.joined(separator: "; ")
        idleMilliseconds = node.isCatchingUp ? 0 : idleMilliseconds + Self.intervalMilliseconds
        if reasons.isEmpty || idleMilliseconds > node.configuration.limits.node.proposalTimeoutMilliseconds {
            settle(as: text)
        } else {
            show(text)
        }
        timer = clock.schedule(after: .milliseconds(Self.intervalMilliseconds)) { [weak self, weak node] in
            if let node { self?.watch(node) }
        }
    }

    func close() { timer?.cancel() }

    private func show(_ text: String) {
        if text != status { supervisor.report(status: text) }
        status = text
    }
}
