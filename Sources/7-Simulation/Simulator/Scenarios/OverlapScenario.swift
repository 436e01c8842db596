import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// A schedule names noon of a distant day in a time zone. While its first run is open, an operator triggers it once more, with one of
/// the overlap policies. Before that, a copy takes over from the schedule, as in an import.
enum OverlapScenario {
    static let rule = "a schedule keeps its time zone and its overlap policy"

    /// The zone database of the simulated machines. Its only zone is 5.5 hours ahead of UTC.
    @Sendable static func zoneFile(_ path: String, _ byteCountMax: Int) -> [UInt8]? {
        // RFC 8536: the header counts one type of time and 4 bytes of its name. Version 2 repeats the block.
        let header = Array("TZif2".utf8) + [UInt8](repeating: 0, count: 31) + [0, 0, 0, 1, 0, 0, 0, 4]
        let block = header + [0, 0, 0x4D, 0x58, 0, 0] + Array("SIM\0".utf8)
        return path == zone ? block + block + Array("\nSIM-5:30\n".utf8) : nil
    }

    private static let zone = "Simulated/East"
    /// This is 2090-01-01T06:30:00Z.
    private static let noonSeconds: Int64 = 3_786_935_400

    /// What becomes of the first run by the second trigger, and whether a second run begins while the first one is left alone.
    private static let outcomes: [(Temporal.ScheduleOverlapPolicy, Temporal.WorkflowExecutionStatus, started: Int64)] =
        [
            (.skip, .running, 1), (.bufferOne, .running, 1), (.bufferAll, .running, 1), (.allowAll, .running, 2),
            (.cancelOther, .canceled, 2), (.terminateOther, .terminated, 2),
        ]

    private static func replaceByCopy(_ schedule: Temporal.Schedule, _ script: Script) {
        var (original, paused) = (Temporal.DescribeScheduleResponse(), schedule)
        paused.state = .init(paused: true)
        script.call(Temporal.DescribeScheduleRequest(scheduleID: script.name)) { original = $0 }
        script.call(Temporal.DeleteScheduleRequest(scheduleID: script.name), repeated: .notFound)
        script.call(
            Temporal.CreateScheduleRequest(scheduleID: script.name + "-copy", schedule: paused, requestID: "copy")
        ) {
            original.conflictToken = $0.conflictToken
        }
        script.call(
            ImportScheduleRequest(scheduleID: script.name + "-copy", description: original.encoded()),
            repeated: .failedPrecondition)
    }

    static func write(_ script: Script) {
        let name = script.name
        guard let (policy, status, startedCount) = script.client.random.pick(outcomes) else { return }
        var describe = Temporal.DescribeScheduleRequest(scheduleID: name)
        var ids: [String] = []
        func trigger(_ number: Int64) -> Temporal.PatchScheduleRequest {
            // Each has another time, and so another workflow id.
            let trigger = Temporal.TriggerImmediatelyRequest(scheduledTime: .init(seconds: 1_000_000_000 + number))
            return .init(
                scheduleID: describe.scheduleID, patch: .init(triggerImmediately: trigger),
                requestID: "trigger-\(number)")
        }
        func waitForActions(started: Int64, skipped: Int64 = 0, waiting: Int64 = 0) {
            script.wait(
                for: "\(started) started, \(skipped) skipped, \(waiting) waiting by \(policy)", asking: describe
            ) {
                let info = $0.info ?? .init()
                ids = info.recentActions.compactMap { $0.startWorkflowResult?.workflowID }
                return (info.actionCount, info.overlapSkipped, info.bufferSize) == (started, skipped, waiting)
            }
        }
        let noon = Temporal.CalendarSpec(hour: "12", dayOfMonth: "1", month: "1", year: "2090")
        let action = Temporal.NewWorkflowExecutionInfo(
            workflowID: name, workflowType: .init(name: "scenario"), taskQueue: .init(name: name),
            workflowTaskTimeout: .init(milliseconds: ScenarioClient.taskTimeoutMilliseconds))
        let schedule = Temporal.Schedule(
            spec: .init(calendar: [noon], timezoneName: zone), action: .init(startWorkflow: action),
            policies: .init(overlapPolicy: policy))

        script.call(Temporal.CreateScheduleRequest(scheduleID: name, schedule: schedule, requestID: "create"))
        script.call(describe) {
            let times = $0.info?.futureActionTimes.map(\.seconds)
            script.require(times == [noonSeconds], "the schedule will act at \(times ?? [])")
        }
        script.serveWorkflows {
            $0.events.has(.workflowExecutionCancelRequested) ? [.cancelWorkflowExecutionCommandAttributes(.init())] : []
        }
        script.call(trigger(1))
        waitForActions(started: 1)
        // A spread namespace takes no import.
        if !script.client.maySpread {
            replaceByCopy(schedule, script)
            script.run { describe.scheduleID += "-copy" }
        }
        script.call(trigger(2))
        let isBuffered = policy == .bufferOne || policy == .bufferAll
        waitForActions(started: startedCount, skipped: policy == .skip ? 1 : 0, waiting: isBuffered ? 1 : 0)
        script.call(script.describe(ids[0])) {
            script.require($0.workflowExecutionInfo?.status == status, "the first run is not \(status) by \(policy)")
        }
        script.terminate(ids[0])
        if isBuffered { waitForActions(started: 2) }
        script.terminate(ids[ids.count - 1])
        script.call(Temporal.DeleteScheduleRequest(scheduleID: describe.scheduleID), repeated: .notFound)
    }
}
