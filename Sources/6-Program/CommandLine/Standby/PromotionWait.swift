import RaftoralBase
import RaftoralClientCommands

/// The waits of `raftoral standby promote`. Each says what it waits for, and fails without progress.
struct PromotionWait {
    /// `raftoral standby promote` asks the standbys at least this often.
    static let promotionPollInterval = Nanoseconds.milliseconds(50)

    let clock: any Clock
    let timeoutSeconds: UInt64
    let progress: ArchiveProgress

    /// Waits until `obstacle` returns nil. A text that it has not returned lately counts as progress.
    func callAsFunction(extra: Nanoseconds = 0, _ obstacle: () async throws -> String?) async throws {
        var (recent, changedAt, pause) = ([String](), clock.now, Nanoseconds.milliseconds(2))
        while let text = try await obstacle() {
            if !recent.contains(text) { (recent, changedAt) = (recent.suffix(64) + [text], clock.now) }
            guard clock.now - changedAt < .seconds(timeoutSeconds) + extra else {
                throw ClientFailure("No progress within --timeout: \(text).", .unavailable)
            }
            progress.show(text)
            await completed { done in _ = clock.schedule(after: pause) { done(()) } }
            pause = min(2 * pause, Self.promotionPollInterval)
        }
    }
}
