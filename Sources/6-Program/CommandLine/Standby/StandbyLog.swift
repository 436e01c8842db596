import RaftoralArchive
import RaftoralBase
import RaftoralTelemetry

/// Turns the events of a standby into log lines.
final class StandbyLog {
    /// A standby logs its progress, or a failure that lasts, this often.
    private static let standbyLogInterval = Nanoseconds.seconds(10)

    private let logger: RaftoralLogger
    private let clock: any Clock
    private var progressAt: Nanoseconds?
    private var failureAt: Nanoseconds?
    private var isCaughtUp = false

    init(_ logger: RaftoralLogger, clock: any Clock) { (self.logger, self.clock) = (logger, clock) }

    func record(_ event: Standby.Event) {
        switch event {
        case .follows(let id): logger(.info, "the standby follows the archive", ["cluster": "\(id)"])
        case .replay(let event): record(replay: event)
        case .caughtUp(let index):
            (isCaughtUp, failureAt) = (true, nil)
            logger(.info, "the standby has caught up", ["index": "\(index)"])
        case .failed(let error):
            isCaughtUp = false
            guard isDue(&failureAt) else { return }
            logger(.error, "the standby cannot continue, and tries again", ["reason": "\(error)"])
        case .sealed(let seal):
            logger(
                .notice, "a seal names this standby, which waits for the fence",
                ["cluster": "\(seal.members.clusterID)", "milliseconds": "\(seal.fenceMilliseconds)"])
        }
    }

    private func record(replay event: ReplayEvent) {
        switch event {
        case .image(let index, let done, let all):
            guard isDue(&progressAt) else { return }
            logger(.info, "the standby loads an image", ["index": "\(index)", "bytes": "\(done) of \(all)"])
        case .applied(let header):
            guard !isCaughtUp, isDue(&progressAt) else { return }
            logger(.info, "the standby is catching up", ["reached": "\(header.end)"])
        case .gap(let gap): logger(.notice, "the standby has crossed a gap", ["reached": "\(gap.end)"])
        case .belowFloor: logger(.notice, "the next entries are pruned, so the standby starts again from an image")
        case .damage(let cause):
            logger(.warning, "the standby has got past damage by another image", ["reason": "\(cause)"])
        case .lead: return
        case .otherProgram(let program):
            logger(.notice, "another release has written the next entries", ["version": "\(program)"])
        }
    }

    private func isDue(_ last: inout Nanoseconds?) -> Bool {
        if let last, clock.now < last + Self.standbyLogInterval { return false }
        last = clock.now
        return true
    }
}
