import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages

// A schedule that waits for the release of restored work takes no time, as in an outage. Afterwards each of its times is started,
// or counted as skipped, missed or dropped, unless the operator has left it out.
extension Schedules {
    /// Times of a group's schedules that a release counts as skipped. It leaves out further ones without counting them.
    private static let skippedTimeCountMax = 100_000

    package func hold(since milliseconds: Int64) {
        for var schedule in schedules(where: { !$0.progress.awaitsRelease }) {
            schedule.progress.restoredMilliseconds = max(1, milliseconds)
            save(schedule)
        }
    }

    package func release(skippingThrough skipped: Int64, at milliseconds: Int64) {
        var leftCount = Self.skippedTimeCountMax
        for var schedule in schedules(where: \.progress.awaitsRelease).sorted(by: { $0.number < $1.number }) {
            schedule.progress.restoredMilliseconds = 0
            var count = 0
            if skipped > 0, leftCount > 0, let zones = engine?.zones {
                var times = schedule.times(schedule.definition, zones, rules)
                count = schedule.progress.countTimes(through: skipped / 1_000, &times, countMax: leftCount)
                leftCount -= count
            }
            if skipped > 0 { schedule.progress.skipTimes(through: skipped / 1_000, at: milliseconds) }
            schedule.progress.settle(at: milliseconds, rules)
            save(schedule, takenCount: Int64(count))
        }
    }
}

extension ScheduleProgress {
    var awaitsRelease: Bool { restoredMilliseconds != 0 }

    private func hasTime(through seconds: Int64) -> Bool {
        nextMilliseconds > 0 && max(nextSeconds, cursorSeconds + 1) <= seconds
    }

    /// Takes its next times as skipped ones, and returns their number.
    fileprivate mutating func countTimes(through seconds: Int64, _ times: inout ScheduleTimes, countMax: Int) -> Int {
        var count = 0
        while isActive, hasTime(through: seconds), count < countMax, times.leftStepCount > 0 {
            if nextSeconds > 0 { count += 1 }
            seek(after: max(cursorSeconds, nextSeconds), &times)
        }
        skippedCount += Int64(count)
        return count
    }

    fileprivate mutating func skipTimes(through seconds: Int64, at now: Int64) {
        let count = buffer.count
        buffer.removeAll { !$0.isManual && $0.nominalSeconds <= seconds }
        skippedCount += Int64(count - buffer.count)
        for index in ranges.indices { ranges[index].afterSeconds = max(ranges[index].afterSeconds, seconds) }
        guard hasTime(through: seconds) else { return }
        // It finds its next time in an entry of its own.
        (cursorSeconds, nextSeconds, nextMilliseconds) = (seconds, 0, max(1, now))
    }
}
