import RaftoralBase

/// Slows a node's images and backups while they delay its log entries (decision 44).
///
/// It times one entry after another, from its append until it is applied. That includes the loop, the disks of a majority and the
/// network. The times from before a copy say what is normal.
final class CopyPace {
    /// The rate that a node's images and backups keep together, however much they delay workflows.
    static let copyBytesPerSecondMin: UInt64 = 32 << 20
    /// A node that applies fewer entries in a second is idle, and does not slow its copies.
    private static let busyEntryCountMin: UInt64 = 10
    /// The times of entries from which a node estimates its normal p99.
    private static let sampleCountMax = 1024
    /// An entry that is applied within this time never slows a copy.
    private static let harmlessMilliseconds: UInt64 = 2

    private var timed: (index: LogIndex, since: Nanoseconds)?
    private var samples: [Nanoseconds] = []
    private var sampleCount = 0
    /// Nil: the node was idle before the copy. Then the fastest entry since is the measure.
    private var normal: Nanoseconds?
    private var fastest = Nanoseconds.seconds(1)
    private var second: (end: Nanoseconds, firstIndex: LogIndex, byteCount: UInt64) = (0, 0, 0)
    private var isBusy = false
    private var copiesUntil: Nanoseconds = 0
    private var bytesPerSecond = Double(CopyPace.copyBytesPerSecondMin)
    private var pacer = Pacer()

    /// Call it at the end of each turn.
    func observe(last: LogIndex, applied: LogIndex, now: Nanoseconds) {
        if now >= second.end { endSecond(applied: applied, now: now) }
        if applied >= second.firstIndex + Self.busyEntryCountMin { isBusy = true }
        if let (index, since) = timed {
            guard applied >= min(index, last) else { return }
            if now < copiesUntil { adjust(to: now - since) } else { remember(now - since) }
        }
        timed = last > applied ? (last, now) : nil
    }

    /// How long a piece of this size has to wait.
    func take(_ byteCount: UInt64, now: Nanoseconds) -> Nanoseconds {
        if now >= copiesUntil {
            normal = samples.count < Self.busyEntryCountMin ? nil : samples.ordered()[samples.count * 99 / 100]
            (fastest, bytesPerSecond) = (.seconds(1), 2 * Double(Self.copyBytesPerSecondMin))
        }
        copiesUntil = now + .seconds(2)
        second.byteCount += byteCount
        // An idle node may have no turns.
        guard isBusy, now < second.end + .seconds(1) else { return 0 }
        return pacer.take(byteCount, bytesPerSecondMax: UInt64(bytesPerSecond), now: now)
    }

    private func endSecond(applied: LogIndex, now: Nanoseconds) {
        // A node whose entries are stuck is not idle.
        let isStuck = timed.map { now > $0.since + .milliseconds(100) } ?? false
        isBusy = applied >= second.firstIndex + Self.busyEntryCountMin || isBusy && isStuck
        if !isBusy { (samples, sampleCount) = ([], 0) }
        // A limit far above the actual rate would take too long to come down.
        if isBusy, now < copiesUntil { setRate(min(1.1 * bytesPerSecond, 2 * Double(second.byteCount))) }
        second = (now + .seconds(1), applied, 0)
    }

    private func remember(_ time: Nanoseconds) {
        if samples.count < Self.sampleCountMax {
            samples.append(time)
        } else {
            samples[sampleCount % samples.count] = time
        }
        sampleCount += 1
    }

    /// The rate is stable when about one entry in 200 is slow.
    private func adjust(to time: Nanoseconds) {
        fastest = min(fastest, time)
        let limit = max(normal.map { $0 + $0 / 2 } ?? 3 * fastest, .milliseconds(Self.harmlessMilliseconds))
        if isBusy { setRate(bytesPerSecond * (time > limit ? 0.8 : 1.001)) }
    }

    private func setRate(_ rate: Double) { bytesPerSecond = min(max(rate, Double(Self.copyBytesPerSecondMin)), 1e12) }
}
