import RaftoralAuditor
import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// The objects of a plan, with their worker. They have a namespace of their own, which has the shards and the splits of `default`.
final class ObjectApp {
    unowned let clients: Clients
    let notes = ObjectNotes()
    /// The ids that steps have used for each key, and those of the workflows that have called it.
    var callIDs: [String: [String]] = [:]
    var callerIDs: [String: [String]] = [:]
    /// The method and the delay of each call that a further step may join, by its id.
    var requests: [String: (method: String, delay: Int64)] = [:]
    var isOver = false
    private(set) lazy var worker = ObjectWorker(self, hasMishaps: plan.has("mishap", "restartWorkers"))
    private let plan: Plan
    private var answersOfEras: [Int: ObjectNotes.Answers] = [:]

    init(_ clients: Clients, _ plan: Plan) {
        self.clients = clients
        self.plan = plan
        notes.hasShards = plan.hasGroups
    }

    /// Whether `SwiftCounter` is the class.
    var isOfSwift: Bool { plan.hasSwiftObjects }
    var outside: Outside { clients.outside }
    /// A jump of the time makes calls look old, and old calls are reviewed seldom.
    var expiresSoon: Bool { notes.mayLoseCalls && !plan.has("wrongClock", "clockJumpFault") }

    /// Take it before a request: the network may deliver the answer of a lost cluster after its restore.
    var answers: ObjectNotes.Answers {
        let current = answersOfEras[outside.era] ?? ObjectNotes.Answers()
        answersOfEras[outside.era] = current
        return current
    }

    func begin() async {
        await clients.caller.register(ObjectCode.namespace, shardCount: plan.shardCount)
        var random = outside.world.random("limits of objects")
        notes.mayLoseCalls = random.chance(perMille: 400)
        if random.chance(perMille: 300) { notes.backlogLimit = random.draw(1...4) }
        var request = SetNamespaceLimitsRequest(
            namespace: ObjectCode.namespace, limits: ["key_backlog": Int64(notes.backlogLimit)])
        if notes.mayLoseCalls { request.limits["call_retention_seconds"] = ObjectNotes.shortRetentionSeconds }
        await clients.caller.send(request, patience: 60)
        // By then all shards and the archive have the limits.
        await clients.caller.sleep(milliseconds: 1_500)
        worker.begin()
        clients.examination?.cluster.effects.onOffer = { [unowned self] in
            notes.noteOffer(by: $0, to: $1, clears: $2, at: outside.now)
        }
    }

    /// Keeps an ended run, so that the auditor has it after its expiry.
    func read(_ execution: Temporal.WorkflowExecution) async -> Run? {
        let answers = answers
        if let known = answers.endedRuns[execution.runID] { return known }
        guard let events = await clients.caller.history(of: execution, in: ObjectCode.namespace) else { return nil }
        let run = Run(workflowID: execution.workflowID, runID: execution.runID, events: events)
        guard !run.isOpen else { return run }
        answers.endedRuns[run.runID] = run
        answers.noteEnd(of: run.runID, at: outside.now)
        return run
    }

    /// Returns nil if the cluster does not answer.
    /// - Parameter isDescribed: otherwise the result has only the state.
    func read(_ key: String, isDescribed: Bool, by caller: Caller) async -> DescribeObjectResponse? {
        let answers = answers
        let begin = outside.now
        var response: DescribeObjectResponse?
        if isDescribed {
            let request = DescribeObjectRequest(
                namespace: ObjectCode.namespace, objectClass: ObjectCode.className, key: key)
            response = try? await caller.send(request).get()
        } else {
            let request = ReadObjectRequest(
                namespace: ObjectCode.namespace, objectClass: ObjectCode.className, key: key)
            if let stored = try? await caller.send(request).get() { response = DescribeObjectResponse(stored: stored) }
        }
        guard let response else { return nil }
        answers.readings.append(
            .init(
                of: ObjectCode.object(key).text, version: response.stored?.version ?? "",
                value: response.stored?.text ?? "", span: begin...outside.now))
        return response
    }

    /// Returns the sorted keys, or nil if the cluster does not answer.
    func list(onlyBusy: Bool) async -> [String]? {
        var request = ListObjectsRequest(namespace: ObjectCode.namespace, onlyBusy: onlyBusy, pageSize: 2)
        var keys: [String] = []
        repeat {
            guard let page = try? await clients.caller.send(request).get() else { return nil }
            keys += page.objects.map(\.key)
            request.pageToken = page.nextPageToken
        } while !request.pageToken.isEmpty
        return keys.sorted()
    }
}
