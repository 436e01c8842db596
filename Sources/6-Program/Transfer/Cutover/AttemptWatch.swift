import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralTemporalMessages

/// Waits for the work that the survey has seen. After the first fence, one long attempt would prolong the pause of all runs.
struct AttemptWatch {
    /// An attempt that has lasted so long, and may outlast `--wait`, stops an import before the switch.
    static let longAttemptMicroseconds: Int64 = 30_000_000

    let sides: Sides

    private var nowMicroseconds: Int64 { sides.context.environment.clock.wallMilliseconds * 1_000 }

    func waitForAll() async throws {
        sides.waitBegan = nil
        while true {
            var work: String?
            try await sides.each("busy = 1") { row in
                let found = try await SourceRun.read(row.name, from: sides.source).flatMap(sides.work)
                try sides.catalog.set(row.name, isBusy: found != nil)
                work = work ?? found
            }
            guard let work else { return }
            try await sides.wait(forWork: work, of: try sides.catalog.count("busy = 1"))
        }
    }

    /// Nothing shows whether a worker has an attempt, or has left it to a client. A switched client could not end it, while the result of a
    /// worker would be lost if the attempt moved. So the operator decides, before anything pauses. Returns whether there is no such attempt.
    func ruleOutAsynchronous(waits: Bool) async throws -> Bool {
        guard !sides.isForced, sides.options.givenWaitTime == nil else { return true }
        let began = nowMicroseconds
        sides.waitBegan = nil
        while true {
            var (isClear, young): (Bool, String?) = (true, nil)
            try await sides.each("busy = 1") { row in
                guard let run = try await SourceRun.read(row.name, from: sides.source), run.isRunning else { return }
                for activity in sides.awaitedAttempts(of: run) where mayOutlastWait(activity) {
                    let (started, type) = (
                        activity.lastStartedTime?.clampedMicroseconds ?? .max, activity.activityType.name
                    )
                    let advice =
                        "If a client completes it, give --async-activity '\(type)'. If a worker has it, give --wait with the longest time that it needs"
                    if nowMicroseconds - started >= Self.longAttemptMicroseconds {
                        isClear = false
                        sides.add(
                            .asynchronous, row.name,
                            "activity '\(activity.activityID)' would keep all workflows paused. \(advice)")
                    } else if !waits {
                        sides.report.warn("an attempt of activity type '\(type)' may be asynchronous. \(advice)")
                    } else if started <= began {
                        young =
                            "activity '\(activity.activityID)' of \(row.name.text), to see whether it is asynchronous."
                    }
                }
            }
            guard isClear, let young else { return isClear }
            try await sides.wait(young)
        }
    }

    /// Old servers do not describe the options.
    private func mayOutlastWait(_ activity: Temporal.PendingActivityInfo) -> Bool {
        ![activity.activityOptions?.startToCloseTimeout, activity.activityOptions?.heartbeatTimeout].contains {
            $0.milliseconds > 0 && $0.milliseconds <= sides.options.waitTime / .milliseconds(1)
        }
    }
}
