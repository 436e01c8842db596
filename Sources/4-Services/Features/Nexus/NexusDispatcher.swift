import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

/// Gives each attempt of a Nexus operation that is due to a carrier, and logs its outcome. It works only on the leader.
///
/// The log does not say that an attempt has begun. The next leader finds it in the state store, and repeats it with the same request id.
final class NexusDispatcher: EffectJob {
    /// Attempts of Nexus operations from one namespace to one endpoint that are under way or in the leader's memory. Further ones wait
    /// on disk.
    private static let openCountMax = 1_000
    /// A new call to a URL overtakes those on disk while its path has fewer attempts than this in the leader's memory. So the backlog
    /// of one path does not hold back the other paths of its server.
    private static let overtakingRouteCountMax = 250

    private final class Lane {
        let key: NexusRow.Lane
        /// This count excludes attempts that have overtaken others, which have as much room again.
        var openCount = 0
        var overtakingCount = 0
        /// These counts include the overtaking attempts.
        var routeCounts: [String: Int] = [:]
        /// The store may have attempts that are not open.
        var hasUnread = false
        var isReading = false

        init(_ key: NexusRow.Lane) { self.key = key }
    }

    private final class Open {
        let position: TaskPosition
        let lane: Lane
        let route: String
        let overtakes: Bool
        var attempt: NexusAttempt?
        /// This attempt was due when the carrier took it.
        var due: DueAttempt?

        init(_ row: NexusRow, _ lane: Lane, overtakes: Bool) {
            (position, self.lane, route, self.overtakes) = (
                row.position, lane, NexusAttempt.route(of: row.path), overtakes
            )
        }

        func count(_ change: Int) {
            if overtakes { lane.overtakingCount += change } else { lane.openCount += change }
            lane.routeCounts.add(change, to: route)
        }
    }

    private let queues: NexusQueues
    private let urls: URLCarrier
    private let groups: GroupCarrier
    private let systemCalls: SystemCalls
    private let group: any Group
    private let runs: Runs
    private let tasks: TaskDispatcher
    private var lanes: [NexusRow.Lane: Lane] = [:]
    /// The open attempts of each run.
    private var opens: [LogIndex: [Open]] = [:]
    /// The term in which this node leads; 0 when it does not.
    private var term: UInt64 = 0
    private var endpointRevision = 0
    /// The store may have lanes that `lanes` lacks.
    private var mustSearch = false

    init(
        _ workflows: Workflows, _ queues: NexusQueues, _ urls: URLCarrier, _ groups: GroupCarrier,
        _ systemCalls: SystemCalls
    ) {
        (group, runs, tasks) = (workflows.group, workflows.runs, workflows.dispatcher)
        (self.queues, self.urls, self.groups, self.systemCalls) = (queues, urls, groups, systemCalls)
    }

    private var engine: ExecutionMachine { tasks.engine }

    // MARK: - Following the group

    func handle(_ effects: [ExecutionEffect]) {
        // Only these effects can make an operation or a callback due.
        let concernsNexus = effects.contains { effect in
            switch effect {
            case .nexusChanged, .ownershipChanged: true
            default: false
            }
        }
        guard concernsNexus || engine.endpoints.key != nil else { return }
        follow()
        guard term > 0 else { return }
        for case .ownershipChanged in effects { followOwnership() }
        for case .routingChanged(let namespace, let names) in effects { queues.followRouting(of: names, in: namespace) }
        for case .nexusChanged(let index) in effects { follow(index) }
    }

    func tick() { follow() }

    func reconcile(now: Nanoseconds) {
        if mustSearch { search() }
        for key in lanes.keys.ordered() { lanes[key].map(read) }
        queues.sweep(now: now)
    }

    /// A split has frozen, returned or moved namespaces. The attempts that wait are read again, for the carriers that they need now.
    private func followOwnership() {
        for open in opens.keys.ordered().flatMap({ opens[$0] ?? [] }) {
            guard let attempt = open.attempt else { continue }
            let isOwned = engine.namespaces[number: open.lane.key.namespace] != nil
            if !attempt.isTaken || !isOwned && attempt.onWithdrawal != nil {
                reached("a split withdraws an open Nexus attempt")
                close(open)
            }
        }
        queues.leaveMovedNamespaces()
        search()
    }

    private func follow() {
        // A recovered group may not have given up yet what a split has moved.
        let leading = group.isInCharge && group.servesOwnGroup ? group.term.rawValue : 0
        guard leading != term || endpointRevision != engine.endpoints.revision else { return }
        let (isSameTerm, wasLeading) = (leading == term, term > 0)
        (term, endpointRevision) = (leading, engine.endpoints.revision)
        for open in opens.keys.ordered().flatMap({ opens[$0] ?? [] }) {
            guard let attempt = open.attempt else { continue }
            // An attempt that waits for a former target is read again, for the present one.
            guard !isSameTerm || !attempt.isTaken && attempt.target != target(of: open.lane) else { continue }
            open.lane.hasUnread = true
            close(open)
        }
        guard !isSameTerm else { return }
        lanes = [:]
        if wasLeading { queues.stepDown() }
        mustSearch = term > 0
        if mustSearch { search() }
    }

    /// The run is in memory.
    private func follow(_ index: LogIndex) {
        guard let run = engine.cache[index] else { return }
        let rows = engine.run(index) == nil ? [] : run.operations.nexusRows
        for open in opens[index] ?? [] where open.attempt?.isTaken == false {
            if !rows.contains(where: { $0.position == open.position }) { close(open) }
        }
        // A request may wait for a worker in another group, which must not start an operation that is over.
        for open in opens[index] ?? [] where open.attempt?.onWithdrawal != nil && open.position.callbackNumber == 0 {
            if !run.operations.open.contains(where: { $0.scheduledEventID == open.position.scheduledEventID }) {
                close(open)
            }
        }
        for row in rows where !isOpen(row) {
            let lane = lane(row.lane)
            if !lane.hasUnread, lane.openCount < Self.openCountMax {
                open(row, in: lane)
            } else if case .external? = target(of: lane),
                lane.routeCounts[NexusAttempt.route(of: row.path)] ?? 0 < Self.overtakingRouteCountMax
            {
                open(row, in: lane, overtakes: true)
            } else {
                lane.hasUnread = true
            }
            read(lane)
        }
    }

    // MARK: - The store

    private func lane(_ key: NexusRow.Lane) -> Lane {
        let lane = lanes[key] ?? Lane(key)
        lanes[key] = lane
        return lane
    }

    private func search() {
        mustSearch = false
        let (namespaces, term) = (engine.namespaces.all.map(\.number), term)
        group.readStore(after: engine.changedIndex, until: nil) { database throws(StorageError) in
            try NexusRow.lanes(of: namespaces, in: database)
        } completion: { [weak self] (result: Result<[NexusRow.Lane], StorageError>) in
            guard let self, self.term == term else { return }
            switch result {
            case .success(let found):
                for lane in found.map(lane) {
                    lane.hasUnread = true
                    read(lane)
                }
            case .failure(let error):
                mustSearch = true
                group.node.stop(ifFatal: error)
            }
        }
    }

    /// Opens further attempts if the lane has room for them, and forgets a lane without any.
    private func read(_ lane: Lane) {
        guard !lane.isReading, lanes[lane.key] === lane else { return }
        if engine.namespaces[number: lane.key.namespace] == nil { lane.hasUnread = false }
        if lane.routeCounts.isEmpty, !lane.hasUnread { lanes[lane.key] = nil }
        guard lane.hasUnread, lane.openCount <= Self.openCountMax / 2 else { return }
        (lane.isReading, lane.hasUnread) = (true, false)
        let owned = OwnedRows(engine.namespaces[number: lane.key.namespace])
        group.readStore(after: engine.changedIndex, until: nil) { [key = lane.key] database throws(StorageError) in
            try NexusRow.read(key, owned, count: Self.openCountMax, in: database)
        } completion: { [weak self] (result: Result<[NexusRow], StorageError>) in
            guard let self, lanes[lane.key] === lane else { return }
            switch result {
            case .success(let rows):
                if rows.count == Self.openCountMax { lane.hasUnread = true }
                for row in rows where !isOpen(row) { open(row, in: lane) }
            case .failure(let error):
                lane.hasUnread = true
                group.node.stop(ifFatal: error)
            }
            lane.isReading = false
        }
    }

    // MARK: - Attempts

    /// An operation has one open attempt at most.
    private func isOpen(_ row: NexusRow) -> Bool {
        opens[row.position.run]?.contains { $0.position.scheduledEventID == row.position.scheduledEventID } == true
    }

    private func isCurrent(_ open: Open) -> Bool { open.attempt != nil }

    private func target(of lane: Lane) -> Temporal.EndpointTarget.Variant? {
        if lane.key.isOfCallbacks { return .external(.init(url: lane.key.endpoint.text)) }
        let endpoint = engine.endpoints[key: lane.key.endpoint.text]
        // The callers may have changed since the operation was scheduled.
        if let caller = engine.namespaces[number: lane.key.namespace], endpoint?.refusal(ofCaller: caller.name) != nil {
            return nil
        }
        return endpoint?.spec?.target?.variant
    }

    private func open(_ row: NexusRow, in lane: Lane, overtakes: Bool = false) {
        guard (overtakes ? lane.overtakingCount : lane.openCount) < Self.openCountMax else {
            lane.hasUnread = true
            return
        }
        let open = Open(row, lane, overtakes: overtakes)
        let attempt = NexusAttempt(
            target: target(of: lane), dueMilliseconds: row.position.dueMilliseconds,
            load: { [weak self] body in self?.load(open, body) },
            finish: { [weak self] outcome, completion in self?.finish(open, outcome.bounded, completion) })
        (attempt.path, attempt.namespace) = (row.path, lane.key.namespace)
        open.attempt = attempt
        opens[row.position.run, default: []].append(open)
        open.count(1)
        lanes[lane.key] = lane
        if lane.key.endpoint.text == SystemEndpoint.key, let namespace = engine.namespaces[number: lane.key.namespace] {
            return systemCalls.carry(attempt, in: namespace.name)
        }
        if lane.key.leadsToCallers { return groups.carry(attempt, to: .callers(lane: lane.key.endpoint)) }
        switch attempt.target {
        case .worker(let worker) where engine.namespaces[worker.namespace]?.isHome != true:
            groups.carry(attempt, to: .workers(namespace: UTF8Key(worker.namespace), queue: UTF8Key(worker.taskQueue)))
        case .worker: queues.carry(attempt)
        case .external: urls.carry(attempt)
        case nil:
            attempt.take { task in
                if task != nil { attempt.finish(.handlerError(type: "NOT_FOUND", message: "endpoint not registered")) }
            }
        }
    }

    private func close(_ open: Open) {
        guard let attempt = open.attempt.take() else { return }
        opens[open.position.run]?.removeAll { $0 === open }
        if opens[open.position.run]?.isEmpty == true { opens[open.position.run] = nil }
        open.count(-1)
        attempt.withdraw()
    }

    private func load(_ open: Open, _ body: @escaping (NexusTask?) -> Void) {
        let index = open.position.run
        guard isCurrent(open) else { return body(nil) }
        // The endpoint may have changed while the request waited for a worker in another group.
        let isOutdated = open.due != nil && open.attempt?.target != target(of: open.lane)
        guard !isOutdated, engine.namespaces[number: open.lane.key.namespace] != nil else {
            open.lane.hasUnread = true
            close(open)
            return body(nil)
        }
        guard !tasks.isUncached(index) else {
            return runs.loader.fetch([.index(index)]) { [self] failure in
                guard failure != nil else { return load(open, body) }
                _ = group.node.clock.schedule(after: .seconds(1)) { [weak self] in
                    open.lane.hasUnread = true
                    self?.close(open)
                }
                body(nil)
            }
        }
        let run = engine.run(index)
        if let (due, task) = run?.callbacks.task(ofCallback: open.position.callbackNumber) {
            open.due = due
            return body(task)
        }
        let operation = run?.state.operations.first { $0.scheduledEventID == open.position.scheduledEventID }
        guard let run, var operation, let due = run.operations.dueAttempt(of: operation) else {
            close(open)
            return body(nil)
        }
        open.due = due
        if group.node.configuration.injectedBugs.contains(.changesRequestIDs) {
            operation.scheduled.requestID += "\(due.number)"
        }
        body(NexusTask(operation, due, of: run, engine.endpoints, now: group.milliseconds))
    }

    private func finish(_ open: Open, _ outcome: NexusOutcome, _ completion: @escaping NexusAttempt.Completion) {
        guard isCurrent(open), let due = open.due, group.node.phase != .stopped else {
            reached("a Nexus outcome arrives for an attempt that is closed")
            return completion(.notConfirmed("another node leads, and repeats the task"))
        }
        let end = ExecutionCommand.EndNexusAttempt(
            run: open.position.run, scheduledEventID: max(0, open.position.scheduledEventID), attempt: due.number,
            isCancellation: due.isCancellation, outcome: outcome, callbackNumber: open.position.callbackNumber)
        tasks.propose(.endNexusAttempt(end)) { [self] result in
            guard case .success(let applied) = result, applied != .refused(.moved) else {
                reached("the proposal of a Nexus outcome fails")
                // The handler is not asked again as long as this node can log its answer, also after an aborted split.
                _ = group.node.clock.schedule(after: .milliseconds(200)) { [weak self] in
                    self?.finish(open, outcome, completion)
                }
                return
            }
            if isCurrent(open) {
                close(open)
                follow(end.run)
                read(open.lane)
            }
            completion(nil)
        }
    }
}

extension NexusTask {
    fileprivate init(
        _ operation: PendingOperation, _ due: DueAttempt, of run: Execution, _ endpoints: NexusEndpoints, now: Int64
    ) {
        let scheduled = operation.scheduled
        let timeout = max(1, min(Self.attemptMillisecondsMax, (operation.timeout?.milliseconds ?? .max) - now))
        var request = Temporal.NexusRequest(
            header: scheduled.nexusHeader, scheduledTime: .init(milliseconds: due.milliseconds),
            capabilities: .init(temporalFailureResponses: true), endpoint: scheduled.endpoint)
        request.header["request-timeout"] = "\(timeout)ms"
        if due.isCancellation {
            request.variant = .cancelOperation(
                .init(
                    service: scheduled.service, operation: scheduled.operation, operationID: operation.token,
                    operationToken: operation.token))
            self.init(request: request, timeoutMilliseconds: timeout, attempt: due.number)
            return
        }
        let (whole, part) = (scheduled.scheduleToCloseTimeout.milliseconds, scheduled.startToCloseTimeout.milliseconds)
        let left = min(whole > 0 ? operation.scheduledMilliseconds + whole - now : .max, part > 0 ? part : .max)
        if left < .max, request.header["operation-timeout"] == nil {
            request.header["operation-timeout"] = "\(max(1, left))ms"
        }
        request.variant = .startOperation(
            .init(
                service: scheduled.service, operation: scheduled.operation, requestID: scheduled.requestID,
                callback: NexusEndpoints.systemURL, payload: run.operations.input(of: operation),
                callbackHeader: [
                    NexusEndpoints.callbackTokenHeader: endpoints.token(for: run.operations.reference(to: operation))
                ],
                links: [Temporal.NexusLink(run.operations.link(to: operation))].compactMap { $0 }))
        self.init(request: request, timeoutMilliseconds: timeout)
    }
}
