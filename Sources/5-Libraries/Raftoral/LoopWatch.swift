import RaftoralBase
import RaftoralRuntime
import RaftoralTelemetry

/// Watches from another thread for workflow code that blocks the loop. Says which, while it still does, and speaks for the
/// node meanwhile. If the node ends in that time, its next start finds the run marked.
final class LoopWatch: Sendable {
    private let task: Task<Void, Never>

    /// `occupant` tells what workflow code has the loop. `logger` is used on other threads than the loop's.
    init(
        _ occupant: @escaping @Sendable () -> LoopOccupant?, speaking signs: SignsOfLife, limits: Limits,
        logger: RaftoralLogger
    ) {
        let reported = Duration.milliseconds(Int64(clamping: limits.reactor.blockedLoopMilliseconds))
        let pause = Duration.milliseconds(Int64(clamping: limits.reactor.blockedLoopReportMilliseconds))
        // In time for the first sign to arrive before the others give the node up.
        let silence = Duration.milliseconds(Int64(clamping: limits.node.ownerFailureMilliseconds)) / 4
        let fatal = Duration.milliseconds(Int64(clamping: limits.node.blockingRunMilliseconds))
        let interval = min(reported, silence) / 2
        task = Task.detached {
            var seen: (piece: UInt64, since: ContinuousClock.Instant)?
            var quietUntil = ContinuousClock.now
            var spokenFor: UInt64?
            var blamed: LoopOccupant?
            while !Task.isCancelled {
                try? await Task.sleep(for: interval)
                let now = ContinuousClock.now
                let present = occupant()
                if blamed?.piece != present?.piece { blamed.take()?.forgive() }
                guard let found = present else {
                    seen = nil
                    continue
                }
                guard let before = seen, before.piece == found.piece else {
                    seen = (found.piece, now)
                    continue
                }
                let time = now - before.since
                if time >= fatal, blamed == nil {
                    blamed = found
                    found.blame()
                }
                if time >= silence, spokenFor != found.piece {
                    spokenFor = found.piece
                    Task.detached { await signs.send { occupant()?.piece == found.piece } }
                }
                guard time >= reported, now >= quietUntil else { continue }
                quietUntil = now + pause
                logger(
                    .warning, "\(found.title) has blocked the event loop for \(time.formatted)",
                    [
                        "run": "\(found.run)", "workflow": "\(found.workflowID)",
                        "remedy": "block in steps on other threads only: step(…, on: .threadPool)",
                    ])
            }
        }
    }

    func end() { task.cancel() }

    deinit { task.cancel() }
}

extension Duration {
    fileprivate var formatted: String {
        self < .seconds(1) ? "\(nanoseconds / 1_000_000) ms" : "\(components.seconds) s"
    }
}

extension LoopOccupant {
    fileprivate var title: String {
        let workflow = "workflow \"\(type)\""
        guard let first = steps.first else { return "the code of \(workflow), outside of its steps," }
        if steps.count == 1 { return "step \"\(first)\" of \(workflow)" }
        return "one of \(steps.count) steps of \(workflow), \"\(first)\" or another,"
    }
}
