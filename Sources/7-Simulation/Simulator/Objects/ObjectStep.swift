import RaftoralAuditor
import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// What clients and operators do to objects. The first argument of a step is the key.
struct ObjectStep {
    private static let key = Parameter.word(ObjectCode.keys)
    private static let method = Parameter.word(["add", "addSlowly"] + ObjectCode.Method.allCases.map(\.rawValue))
    private static let id = Parameter.word(["freshID", "freshID", "freshID", "freshID", "latestID", "anyID"])
    private static let manner = Parameter.word(["queued", "queued", "eager", "eager", "postponed", "impatient"])
    private static let style = Parameter.word(["awaited", "awaited", "started", "postponed"])
    private static let target = Parameter.word(["holder", "latestID", "anyID", "latestCaller", "anyCaller"])

    static let actions: [Action] = [
        action("callObject", weight: 12, [key, id, method, manner]) { await $0.call() },
        action("startCaller", weight: 6, [key, id, method, style, .word(["lone", "flanked"])]) {
            await $0.startCaller()
        },
        action("endCall", weight: 3, [key, target, .word(["byTermination", "byCancellation", "byDeletion"])]) {
            await $0.end()
        },
        action("resetCall", weight: 3, [key, target, .word(["toLastTask", "toFirstTask", "byRepair"])]) {
            await $0.reset()
        },
        action("readObject", weight: 6, [key, .word(["byRead", "byRead", "byDescription", "byList", "byTimeline"])]) {
            await $0.read()
        },
        action("deleteObject", weight: 2, [key]) { await $0.delete() },
        action("correctObject", weight: 3, [key]) { await $0.correct() },
    ]

    private static func action(
        _ name: String, weight: Int, _ parameters: [Parameter], _ body: @escaping @Sendable (ObjectStep) async -> Void
    ) -> Action {
        Action.client(name, .objects, weight: weight, parameters) { clients, step in
            if let app = clients.objects { await body(ObjectStep(app: app, step: step)) }
        }
    }

    let app: ObjectApp
    let step: Plan.Step

    private var caller: Caller { app.clients.caller(of: step) }

    private var earlierID: String? {
        guard let known = (step[1].hasSuffix("Caller") ? app.callerIDs : app.callIDs)[step[0]] else { return nil }
        return step[1].hasPrefix("latest") ? known.last : known[step.number % known.count]
    }

    private func newID(_ suffix: String = "") -> String {
        let id = ObjectCode.object(step[0]).workflowID(ofCall: step.tag + suffix)
        app.callIDs[step[0], default: []].append(id)
        return id
    }

    /// The node can compare the inputs of a Swift class, so a step that repeats an id there repeats its method, too.
    private func chooseCall(delay: Int64) -> (id: String, method: String) {
        if step[1] != "freshID", let id = earlierID {
            guard app.isOfSwift else { return (id, step[2]) }
            if let first = app.requests[id], first.delay == delay { return (id, first.method) }
        }
        let id = newID()
        app.requests[id] = (step[2], delay)
        return (id, step[2])
    }

    private func request(_ id: String, type: String, input: [UInt8], isOfSwift: Bool)
        -> Temporal.StartWorkflowExecutionRequest
    {
        .init(
            namespace: ObjectCode.namespace, workflowID: id, workflowType: .init(name: type),
            taskQueue: isOfSwift ? ObjectCode.swiftQueue : ObjectCode.queue, input: input,
            workflowTaskTimeout: WorkflowCode.taskTimeout, requestID: step.tag)
    }

    private func call() async {
        let delay = step[3] == "postponed" ? ObjectCode.delayMilliseconds : 0
        let (id, method) = chooseCall(delay: delay)
        let input = ObjectCode.input(of: method, delay: delay, isOfSwift: app.isOfSwift)
        var start = request(id, type: ObjectCode.className, input: input, isOfSwift: app.isOfSwift)
        start.requestEagerExecution = step[3] == "eager"
        if delay > 0 { start.workflowStartDelay = .init(milliseconds: delay) }
        if step[3] == "impatient" { start.workflowExecutionTimeout = .init(milliseconds: 200) }
        let answers = app.answers
        switch await caller.send(start, patience: 5) {
        case .success(let response):
            answers.starts[response.runID] = start.workflowID
            if let task = response.eagerWorkflowTask { await app.worker.take(task) }
            guard step[2] == "balk", step.number % 2 == 0 else { return }
            // A random reset seldom meets a failed call while its key is free.
            await caller.sleep(milliseconds: 1_500)
            await reset(.init(workflowID: start.workflowID, runID: response.runID), toFirstTask: step.number % 4 == 0)
        case .failure(let status):
            guard [.alreadyExists, .invalidArgument].contains(status.code) else { return }
            app.clients.auditor.report(.callsFailForCauses, "\(step.tag) cannot call \(start.workflowID): \(status)")
        }
    }

    private func startCaller() async {
        let (id, method) = chooseCall(delay: step[3] == "postponed" ? ObjectCode.delayMilliseconds : 0)
        var calls = "\(step[3]) \(id) \(method)"
        let last: ObjectCode.Style = step.number % 2 == 0 ? .undoing : .started
        if step[4] == "flanked" { calls = "started \(newID("a")) add \(calls) \(last.rawValue) \(newID("z")) add" }
        // A class in Swift also has callers of another language.
        let isOfSwift = app.isOfSwift && step.number % 3 != 0
        let input = isOfSwift ? ObjectCode.encoded(json: "\"\(calls)\"") : ObjectCode.encoded(calls)
        var start = request("caller-\(step.tag)", type: ObjectCode.callerType, input: input, isOfSwift: isOfSwift)
        start.workflowIDReusePolicy = .rejectDuplicate
        app.callerIDs[step[0], default: []].append(start.workflowID)
        await app.clients.write(start, step)
    }

    private func findTarget() async -> Temporal.WorkflowExecution? {
        if step[1] == "holder" {
            let holder = await app.read(step[0], isDescribed: true, by: caller)?.holder
            return holder.map { .init(workflowID: $0.workflowID, runID: $0.runUUID) }
        }
        guard let id = earlierID else { return nil }
        let request = Temporal.DescribeWorkflowExecutionRequest(
            namespace: ObjectCode.namespace, execution: .init(workflowID: id))
        return await app.clients.read(request, step)?.workflowExecutionInfo?.execution
    }

    private func end() async {
        guard let run = await findTarget() else { return }
        let namespace = ObjectCode.namespace
        switch step[2] {
        case "byCancellation":
            await app.clients.write(
                Temporal.RequestCancelWorkflowExecutionRequest(namespace: namespace, workflowExecution: run), step)
        // The other plans keep all evidence.
        case "byDeletion" where app.notes.mayLoseCalls && !step[1].hasSuffix("Caller"):
            app.notes.doomedCallIDs.insert(run.workflowID)
            await app.clients.write(
                Temporal.DeleteWorkflowExecutionRequest(namespace: namespace, workflowExecution: run), step)
        default:
            await app.clients.write(
                Temporal.TerminateWorkflowExecutionRequest(
                    namespace: namespace, workflowExecution: run, reason: step.tag), step)
        }
    }

    private func reset() async {
        guard let run = await findTarget() else { return }
        if step[2] == "byRepair" {
            let request = RepairRunRequest(
                namespace: ObjectCode.namespace, workflowID: run.workflowID, run: run.runID, reason: step.tag,
                requestID: step.tag)
            await app.clients.write(request, step)
            return
        }
        await reset(run, toFirstTask: step[2] == "toFirstTask")
    }

    private func reset(_ run: Temporal.WorkflowExecution, toFirstTask: Bool) async {
        guard let base = await app.read(run) else { return }
        let types: [Temporal.EventType] =
            base.isOfSwift
            ? [.markerRecorded, .timerStarted, .startChildWorkflowExecutionInitiated] : [.workflowTaskCompleted]
        let points = base.events.filter { types.contains($0.eventType) }
        guard let point = toFirstTask ? points.first : points.last else { return }
        let request = Temporal.ResetWorkflowExecutionRequest(
            namespace: ObjectCode.namespace, workflowExecution: run, reason: step.tag,
            workflowTaskFinishEventID: point.eventID, requestID: step.tag)
        await app.clients.write(request, step)
    }

    private func read() async {
        if step[1] == "byTimeline" {
            for id in [app.callIDs, app.callerIDs].compactMap({ $0[step[0]]?.last }) {
                await app.clients.checkTimeline(of: id, in: ObjectCode.namespace, step)
            }
            return
        }
        if step[1] == "byList" {
            guard let keys = await app.list(onlyBusy: step.number % 2 == 0),
                keys != ObjectCode.keys.sorted().filter({ keys.contains($0) })
            else { return }
            return app.clients.auditor.report(.listsFollowFilter, "\(step.tag) has listed the objects \(keys)")
        }
        _ = await app.read(step[0], isDescribed: step[1] == "byDescription", by: caller)
    }

    private func delete() async {
        let answers = app.answers
        guard let before = await app.read(step[0], isDescribed: true, by: caller), let stored = before.stored else {
            return
        }
        let version = ObjectNotes.name(ofVersion: stored.version, value: stored.text)
        app.notes.doomedVersions.insert(version)
        let request = DeleteObjectRequest(
            namespace: ObjectCode.namespace, objectClass: ObjectCode.className, key: step[0], version: stored.version)
        guard await app.clients.write(request, step) != nil else { return }
        answers.deletionTimes[version] = app.outside.now
        guard !before.delayedCalls.isEmpty, let after = await app.read(step[0], isDescribed: true, by: caller),
            answers === app.answers
        else { return }
        let open = after.delayedCalls + after.waiters + (after.holder.map { [$0] } ?? [])
        for call in before.delayedCalls where open.contains(where: { $0.runUUID == call.runUUID }) {
            app.clients.auditor.report(.deletionsEndDelayedCalls, "\(step.tag) has left \(call.workflowID) open")
        }
    }

    private func correct() async {
        let answers = app.answers
        guard let stored = await app.read(step[0], isDescribed: false, by: caller)?.stored, stored.state != nil else {
            return
        }
        let value = app.notes.noteCorrection(step.tag, of: stored.version, value: stored.text, at: app.outside.now)
        let request = CorrectObjectRequest(
            namespace: ObjectCode.namespace, objectClass: ObjectCode.className, key: step[0], version: stored.version,
            state: Array(value.utf8))
        if await app.clients.write(request, step) != nil { answers.correctionTimes[step.tag] = app.outside.now }
    }
}

extension ReadObjectResponse { var text: String { String(decoding: state?.data ?? [], as: UTF8.self) } }
