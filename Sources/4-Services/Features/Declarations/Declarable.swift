import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralProtobuf
import RaftoralTemporalMessages

/// A limit, a rate or a schedule with its value. Values are compared as text, which is empty for none.
enum Declarable {
    /// A negative value means none.
    case limit(DeclaredLimit)
    case schedule(id: String, ExecutionCommand.CreateSchedule?)

    /// The absence of what has this name.
    init?(name: String) {
        let parts = name.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
        func text(_ parts: ArraySlice<String.UTF8View.SubSequence>) -> String {
            String(decoding: Array(parts.joined(separator: "/".utf8)), as: UTF8.self)
        }
        guard parts.count >= 3 else { return nil }
        let (kind, option) = (text(parts.prefix(1)), text(parts.suffix(1)))
        if kind == "schedule" {
            self = .schedule(id: text(parts.dropFirst()), nil)
            return
        }
        let target = text(parts.dropFirst().dropLast())
        self = .limit(
            DeclaredLimit(
                type: kind == "function" ? target : "", taskQueue: kind == "function" ? "" : target,
                isRate: option.hasPrefix("rate"), perKey: option.hasSuffix("-per-key"), value: -1))
    }

    var name: String {
        switch self {
        case .limit(let limit): Declaration.name(limit.kind, limit.target, isRate: limit.isRate, isPerKey: limit.perKey)
        case .schedule(let id, _): Declaration.name(ofSchedule: id)
        }
    }

    var value: String {
        switch self {
        case .limit(let limit): limit.value < 0 ? "" : limit.text(of: limit.value)
        case .schedule(_, let creation): creation.map { $0.definition.declaredValue($0.policies) } ?? ""
        }
    }

    /// The value that is in force.
    func value(in namespace: Namespace, _ schedules: Schedules?) -> String {
        switch self {
        case .limit(let limit):
            guard let settings = namespace.settings(limit.kind, limit.target) else { return "" }
            let rate = limit.perKey ? settings.tasksPerSecondPerKey : settings.tasksPerSecond
            let count = limit.perKey ? settings.limitPerKey : settings.limit
            let text = (limit.isRate ? rate : count.map { Double($0) }).map(limit.text) ?? ""
            let hasOtherKey = limit.perKey && !text.isEmpty && settings.attribute != limit.running.attribute
            return hasOtherKey ? "\(text) for each \(settings.attribute)" : text
        case .schedule(let id, _): return schedules?[id, in: namespace.number]?.declaredValue ?? ""
        }
    }

    /// Whether a value that nobody has claimed can be the code's own. Release 0.6 has given all its schedules the policy `skip`, and
    /// has left their timeouts when the app's lease changed.
    func matches(in namespace: Namespace, _ schedules: Schedules?) -> Bool {
        guard case .schedule(let id, let creation?) = self, let schedule = schedules?[id, in: namespace.number] else {
            return value(in: namespace, schedules) == value
        }
        var policies = schedule.progress.policies
        if policies.overlapPolicy == .skip { policies.overlapPolicy = creation.policies.overlapPolicy }
        var definition = schedule.definition
        definition.action.workflowTaskTimeout = creation.definition.action.workflowTaskTimeout
        return definition.declaredValue(policies) == value
    }

    /// The entry that puts the value into force. A schedule keeps its pause, and its policies other than the overlap.
    func change(_ declaration: Declaration, in namespace: Namespace, _ schedules: Schedules?)
        -> ExecutionCommand.ChangeDeclaration
    {
        switch self {
        case .limit(let limit): return .init(declaration: declaration, configure: limit.command)
        case .schedule(let id, nil): return .init(declaration: declaration, deletion: .init(scheduleID: id))
        case .schedule(let id, let creation?):
            guard let progress = schedules?[id, in: namespace.number]?.progress else {
                return .init(declaration: declaration, create: creation)
            }
            var update = ExecutionCommand.UpdateSchedule(
                scheduleID: id, definition: creation.definition, policies: progress.policies, state: progress.state,
                conflictToken: progress.conflictToken)
            update.policies.overlapPolicy = creation.policies.overlapPolicy
            return .init(declaration: declaration, update: update)
        }
    }

    /// For people: "function/export/limit is 3 in the cluster, and 1 in the code".
    func difference(between inForce: String, and declared: String) -> String {
        if case .schedule = self, !inForce.isEmpty, !declared.isEmpty {
            return "\(name) has other times or options in the cluster than in the code"
        }
        return "\(name) is \(shown(inForce)) in the cluster, and \(shown(declared)) in the code"
    }

    /// For people: "function/export/limit has changed from 3 to 1".
    func news(from former: String) -> String {
        if value.isEmpty { return "\(name) is removed" }
        guard case .limit = self else { return "\(name) \(former.isEmpty ? "is added" : "has changed")" }
        return former.isEmpty ? "\(name) is set to \(value)" : "\(name) has changed from \(former) to \(value)"
    }

    private func shown(_ value: String) -> String {
        if value.isEmpty { return "absent" }
        if case .schedule = self { return "present" }
        return value
    }
}

extension DeclaredLimit {
    fileprivate var kind: QueueKind { type.isEmpty ? .activity : .admission }
    fileprivate var target: String { type + taskQueue }

    fileprivate var running: RunningLimit {
        RunningLimit(
            type: type, taskQueue: taskQueue, count: UInt32(exactly: value) ?? 0,
            attribute: perKey && !type.isEmpty ? SDKName.keyAttribute : "", perKey: perKey && type.isEmpty)
    }

    var problem: String? {
        if isRate, !type.isEmpty { return "'\(type)' cannot have a rate: give it to a task queue" }
        guard value >= 0, value <= Double(Int32.max), isRate || value == value.rounded() else {
            return "a \(isRate ? "rate" : "limit") of '\(target)' is \(value): "
                + "give \(isRate ? "a number" : "an integer") from 0 to \(Int32.max)"
        }
        return running.problem
    }

    /// The cluster keeps a rate in 32 bits.
    fileprivate func text(of value: Double) -> String { isRate ? "\(Float(value))" : "\(Int(value))" }

    fileprivate var command: ExecutionCommand.ConfigureQueue {
        guard isRate else { return running.command(removes: value < 0) }
        return .init(rate: value < 0 ? nil : value, of: taskQueue, isPerKey: perKey)
    }
}

extension DeclaredSchedule {
    func creation(in app: String) -> Temporal.CreateScheduleRequest {
        let id = "\(app)/\(type)"
        var action = Temporal.NewWorkflowExecutionInfo(
            workflowID: id, workflowType: .init(name: type), taskQueue: .init(name: Execution.functionQueue),
            input: Payload.null.list)
        if !runKey.isEmpty { action.searchAttributes.setRunKey(Temporal.Payload(runKey: runKey)) }
        if keepsLatestTime { action.header = [UInt8]().setting(header: SDKName.latestTimeHeader) }
        let schedule = Temporal.Schedule(
            spec: .init(cronString: [cron], timezoneName: timeZone), action: .init(startWorkflow: action),
            policies: .init(overlapPolicy: skipsOverlap ? .skip : keepsLatestTime ? .bufferOne : .bufferAll))
        return .init(scheduleID: id, schedule: schedule)
    }
}

extension ScheduleDefinition {
    /// A digest of what code can declare. It leaves out the memo, which a codec may encode differently each time.
    func declaredValue(_ policies: Temporal.SchedulePolicies) -> String {
        var hash = StableHash()
        let key = action.searchAttributes?.indexedFields[SDKName.keyAttribute]?.data ?? []
        for bytes in [spec.encoded(), key] {
            hash.add(UInt64(bytes.count))
            for byte in bytes { hash.add(UInt64(byte)) }
        }
        for text in [action.workflowID, action.workflowType.name, action.taskQueue?.name ?? ""] { hash.add(text) }
        hash.add(UInt64(truncatingIfNeeded: action.workflowTaskTimeout.milliseconds))
        hash.add(UInt64(truncatingIfNeeded: policies.overlapPolicy.rawValue))
        return String(hash.value, radix: 16)
    }
}

extension Schedule {
    var declaredValue: String { definition.declaredValue(progress.policies) }

    /// Whether it has the id and the memo that the SDKs give to the schedule of a function.
    func looksDeclared(by app: String) -> Bool {
        guard id.utf8.starts(with: "\(app)/".utf8) else { return false }
        let action = definition.action
        return id.isExactly("\(app)/\(action.workflowType.name)") && action.memo?.fields["schedule"] != nil
    }
}

extension Finding {
    /// The overrides that differ from the code.
    static func overrides(in namespace: Namespace, _ schedules: Schedules?) -> [Finding] {
        guard namespace.isHome else { return [] }
        return namespace.record.declarations.compactMap { declaration in
            guard declaration.isOverridden, !declaration.app.isEmpty, let subject = Declarable(name: declaration.name),
                case let inForce = subject.value(in: namespace, schedules), inForce != declaration.value
            else { return nil }
            let difference = subject.difference(between: inForce, and: declaration.value)
            return Finding(
                problem: WorkflowProblem(
                    reason: .overridden, namespace: namespace.name, count: 1,
                    summary: "An override: \(difference) of the app \"\(declaration.app.shortened(to: 100))\".",
                    remedy:
                        "To follow the code, use 'raftoral override lift'. To keep the value, put it into the code.",
                    cause: declaration.name))
        }
    }
}
