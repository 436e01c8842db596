import RaftoralBase
import RaftoralCoreMessages

/// The limits, rates and schedules of a registry. The newest version of a workflow speaks for its type.
struct AppDeclarations: Sendable {
    /// The smallest rate of a step queue, in attempts per second. The cluster would round a tiny one to 0, which stops the queue.
    private static let smallestRate = 1e-6

    private struct OfType: Sendable {
        let version: UInt32
        let limits: [DeclaredLimit]
        let schedule: DeclaredSchedule?
    }

    private var types: [UTF8Key: OfType] = [:]
    private(set) var queues: [UTF8Key: StepQueue] = [:]
    /// The first declaration that cannot hold.
    private(set) var mistake: String?

    var limits: [DeclaredLimit] {
        types.ordered { $0.key < $1.key }.flatMap(\.value.limits)
            + queues.ordered { $0.key < $1.key }.flatMap(\.value.limits)
    }

    var schedules: [DeclaredSchedule] { types.ordered { $0.key < $1.key }.compactMap(\.value.schedule) }

    mutating func add<W: Workflow>(_: W.Type) {
        for queue in W.stepQueues { add(queue) }
        let (type, limit) = (W.workflowType, W.declaredLimit ?? WorkflowLimit())
        let limits = [(limit.count, false), (limit.countPerKey, true)].flatMap { count, perKey -> [DeclaredLimit] in
            guard let count else { return [] }
            return ([type] + W.formerNames).map { DeclaredLimit(type: $0, perKey: perKey, value: Double(count)) }
        }
        check(limits, of: "workflow \"\(type)\"")
        if limit.countPerKey != nil, W.runKey.read == nil {
            refuse(
                "workflow \"\(type)\" has a limit for each key, but no key: "
                    + "add `static let runKey = WorkflowKey<\(W.Input.self)> { … }`")
        }
        let declared = OfType(version: W.version, limits: limits, schedule: schedule(of: W.self))
        if W.version >= types[UTF8Key(type)]?.version ?? 0 { types[UTF8Key(type)] = declared }
    }

    mutating func add(_ queue: StepQueue) {
        if queue.name.isEmpty || queue.name.hasNUL {
            refuse("the name of a step queue is empty, or has a NUL character in it: give it another one")
        }
        if let other = queues.updateValue(queue, forKey: UTF8Key(queue.name)), other != queue {
            refuse(
                "two step queues are named \"\(queue.name)\", and have different limits or rates: "
                    + "declare one `StepQueue`, and use it everywhere")
        }
        check(queue.limits, of: "step queue \"\(queue.name)\"")
    }

    private mutating func schedule<W: Workflow>(of _: W.Type) -> DeclaredSchedule? {
        // Under another name it would be a second schedule, without the pause and the missed times of the first.
        let type = W.formerNames.first ?? W.workflowType
        var declared = DeclaredSchedule(type: type, version: W.version, skipsOverlap: W.schedule.overlap == .skip)
        declared.keepsLatestTime = W.schedule.overlap != .wait
        switch W.schedule.times {
        case .never: return nil
        case .cron(let text, let timeZone):
            declared.cron = text
            declared.timeZone = timeZone == "UTC" ? "" : timeZone
        case .every(let interval):
            if interval < .seconds(1) || interval.components.attoseconds != 0 {
                refuse("the schedule of workflow \"\(type)\" has the interval \(interval): give whole seconds, from 1")
            }
            declared.cron = "@every \(interval.components.seconds)s"
        }
        guard W.Input.self == Void.self, let input = () as? W.Input else {
            refuse(
                "workflow \"\(type)\" has a schedule and an input: schedule a workflow without an input that starts it "
                    + "as a child, or use `schedules.create`")
            return nil
        }
        declared.runKey = W.runKey.text(for: input)
        return declared
    }

    private mutating func check(_ limits: [DeclaredLimit], of subject: String) {
        for limit in limits {
            let least = limit.isRate ? Self.smallestRate : 1
            guard !(least...Double(Int32.max)).contains(limit.value) else { continue }
            refuse(
                "\(subject) has a \(limit.isRate ? "rate" : "limit") of \(limit.value): "
                    + "give one from \(limit.isRate ? "0.000001" : "1") to \(Int32.max), or none")
        }
    }

    private mutating func refuse(_ reason: String) { mistake = mistake ?? reason }
}

extension StepQueue {
    fileprivate var limits: [DeclaredLimit] {
        let values: [(value: Double?, isRate: Bool, perKey: Bool)] = [
            (limit.map { Double($0) }, false, false), (limitPerKey.map { Double($0) }, false, true),
            (rate, true, false), (ratePerKey, true, true),
        ]
        return values.compactMap { one in
            one.value.map { DeclaredLimit(taskQueue: name, isRate: one.isRate, perKey: one.perKey, value: $0) }
        }
    }
}

extension Workflow {
    /// Within this protocol, the name alone could also mean the default.
    static var declaredLimit: WorkflowLimit? { (runLimit as _RunLimit) as? WorkflowLimit }

    static var mistakeInLimit: String? {
        if _RunLimit.self == WorkflowLimit.self || _RunLimit.self == WorkflowLimit?.self { return nil }
        return "runLimit of workflow \"\(workflowType)\" has the type \(_RunLimit.self), and limits nothing: "
            + "write `static let runLimit = WorkflowLimit(50)`, or give the property another name"
    }
}

extension WorkflowRegistry {
    /// Declares a step queue that no `Workflow.stepQueues` has: for workflows that are functions, and for objects.
    public mutating func declare(_ queue: StepQueue) { declarations.add(queue) }

    /// Whether the cluster has to hear of a limit or a rate before a run may begin.
    package var hasLimits: Bool { !declarations.limits.isEmpty }

    package var needsApp: Bool { app == nil && (hasLimits || !declarations.schedules.isEmpty) }

    var mistakeInDeclarations: String? {
        if let app, app.isEmpty || app.hasNUL {
            return "the name of the app is empty, or has a NUL character in it: give it another one"
        }
        guard declarations.mistake == nil, needsApp else { return declarations.mistake }
        return
            "the workflows declare limits, rates or schedules, so their app needs a name that stays through its deploys: "
            + "pass `app: \"shop\"`, or set `registry.app`"
    }
}
