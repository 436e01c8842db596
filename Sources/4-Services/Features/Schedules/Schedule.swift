import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralProtobuf
import RaftoralTemporalMessages

/// One schedule, in memory as in the state store.
struct Schedule: Equatable, Sendable {
    /// Of its objects, and of the tables that find it.
    private static let overheadByteCount = 700

    /// The log entry that created it.
    let number: LogIndex
    let namespace: Namespace.Number
    let id: String
    /// Encoded, which takes a fraction of the memory.
    var storedDefinition: [UInt8]
    var progress: ScheduleProgress
    var outcome = ScheduleOutcome()

    var definition: ScheduleDefinition {
        (try? ScheduleDefinition(stored: storedDefinition)) ?? .init(spec: .init(), action: .init())
    }

    /// An order in flight is left out. It is no larger than the definition and the outcome.
    var byteCount: Int {
        let runs = progress.recent.reduce(0) { $0 + 250 + ($1.startWorkflowResult?.workflowID.utf8.count ?? 0) }
        let lists =
            32 * (progress.buffer.count + progress.backfills.count + progress.pauses.count) + 8
            * progress.requestHashes.count
        let texts = id.utf8.count + progress.state.notes.utf8.count
        let ranges = progress.ranges.reduce(0) { $0 + 32 + ($1.spec?.encoded().count ?? 0) }
        return Self.overheadByteCount + storedDefinition.count + outcome.byteCount + runs + lists + texts + ranges
    }

    func times(_ definition: ScheduleDefinition, _ zones: TimeZones, _ rules: Rules) -> ScheduleTimes {
        var times = ScheduleTimes(definition.spec, zones: zones, rules: rules, name: "\(namespace)/\(id)")
        times.keepsLatest = definition.keepsLatestTime(with: progress.policies, rules)
        return times
    }

    /// The workflow that an entry has to name for the next operation. Without one it is the running one, which is then looked at.
    func target(_ definition: ScheduleDefinition) -> String {
        guard case .start(let place) = progress.operation else { return progress.running?.workflowID ?? "" }
        let action = progress.buffer[place]
        let usual = progress.policies.workflowID(prefix: definition.action.workflowID, at: action.nominalSeconds)
        return action.suffix == 0 || progress.policies.keepOriginalWorkflowID ? usual : "\(usual)-\(action.suffix)"
    }

    /// Tries an entry on a copy, to learn which workflow it will need.
    func nextTarget(at now: Int64, _ definition: ScheduleDefinition, _ zones: TimeZones, _ rules: Rules, capacity: Int)
        -> String
    {
        var (copy, times) = (self, times(definition, zones, rules))
        _ = copy.progress.collect(at: now, &times, capacity: capacity)
        return copy.target(definition)
    }

    func start(
        _ action: BufferedAction, _ definition: ScheduleDefinition, by command: ExecutionCommand.AdvanceSchedule,
        in namespace: String, _ rules: Rules
    ) -> ExecutionCommand.Start {
        var start = ExecutionCommand.Start(runID: command.runID, request: definition.action.request)
        start.request.namespace = namespace
        start.request.workflowID = command.workflowID
        start.request.identity = identity(in: namespace)
        start.request.requestID = command.runID
        start.request.workflowIDReusePolicy =
            action.isManual || progress.policies.keepOriginalWorkflowID ? .allowDuplicate : .rejectDuplicate
        start.request.addAttributes(scheduleID: id, nominalSeconds: action.nominalSeconds)
        // A restored cluster may start this time again, and its steps must then have the same keys. See `KeySeeds.swift`.
        if rules.seedsScheduledTimes, !action.isManual {
            start.request.header = start.request.header.setting(header: SDKName.seedHeader, to: "")
        }
        if definition.functionVersion > 0 {
            start.function = FunctionState(
                version: command.functionVersion > 0 ? command.functionVersion : definition.functionVersion,
                owner: command.owner, ownerIncarnation: command.ownerIncarnation, epoch: 1)
        }
        // No worker could fetch a larger event.
        let fits = storedDefinition.count + outcome.byteCount + (64 << 10) <= Validation.answerByteCountMax
        if action.overlap != .allowAll, fits { start.outcome = outcome }
        return start
    }

    func identity(in namespace: String) -> String { ScheduleOrder.identity(of: id, in: namespace) }

    /// - Parameter now: in milliseconds.
    func futureTimes(_ definition: ScheduleDefinition, _ zones: TimeZones, _ rules: Rules, at now: Int64, count: Int)
        -> [Temporal.Timestamp]
    {
        var times = times(definition, zones, rules)
        let left = progress.state.limitedActions ? Int(clamping: progress.state.remainingActions) : count
        guard progress.isActive else { return times.list(after: now / 1_000, count: min(count, left)).times }
        var (found, cursor): ([Temporal.Timestamp], Int64) = ([], progress.cursorSeconds)
        for pause in progress.pauses + [PastPause(afterSeconds: .max)] {
            found += times.list(after: cursor, through: pause.afterSeconds, count: min(count, left) - found.count).times
            cursor = max(cursor, pause.throughSeconds)
        }
        return found
    }
}

extension ScheduleOutcome {
    var byteCount: Int { result.count + failure.count }
}

extension Temporal.NewWorkflowExecutionInfo {
    var request: Temporal.StartWorkflowExecutionRequest {
        .init(
            workflowID: workflowID, workflowType: workflowType, taskQueue: taskQueue, input: input,
            workflowExecutionTimeout: workflowExecutionTimeout, workflowRunTimeout: workflowRunTimeout,
            workflowTaskTimeout: workflowTaskTimeout, retryPolicy: retryPolicy, memo: memo,
            searchAttributes: searchAttributes, header: header ?? [], userMetadata: userMetadata, priority: priority,
            versioningOverride: versioningOverride)
    }
}

extension Temporal.StartWorkflowExecutionRequest {
    mutating func addAttributes(scheduleID: String, nominalSeconds: Int64) {
        var attributes = searchAttributes ?? .init()
        attributes.indexedFields[Self.scheduleAttribute] = .init(text: scheduleID, type: "Keyword")
        attributes.indexedFields[SDKName.scheduledTimeAttribute] = .init(
            text: CivilDate.text(seconds: nominalSeconds), type: "Datetime")
        searchAttributes = attributes
    }
}
