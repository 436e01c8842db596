import RaftoralBase
import RaftoralRuntime
import RaftoralTelemetry

/// Watches from another thread for workflow code that blocks the loop. Says which, while it still does, and speaks for the
/// node or worker meanwhile. If a node ends in that time, its next start finds the run marked.
package final class LoopWatch: Sendable {
    private let task: Task<Void, Never>

    /// `occupant` tells what workflow code has the loop. `logger` is used on other threads than the loop's.
    /// - Parameter speak: sends signs of life as long as its argument returns true, once the loop has been blocked for `silence`.
    package init(
        _ occupant: @escaping @Sendable () -> LoopOccupant?, silence: Duration, limits: Limits, logger: RaftoralLogger,
        speak: @escaping @Sendable (_ isNeeded: @escaping @Sendable () -> Bool) async -> Void
    ) {
        let reported = Duration.milliseconds(Int64(clamping: limits.reactor.blockedLoopMilliseconds))
        let pause = Duration.milliseconds(Int64(clamping: limits.reactor.blockedLoopReportMilliseconds))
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
                    Task.detached { await speak { occupant()?.piece == found.piece } }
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

    package func end() { task.cancel() }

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
