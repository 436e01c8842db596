import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralTransport
import RaftoralWorkflows

/// Takes the runs of imports within a bound of memory, has them read off the loop, and proposes them.
final class RunIntake: GroupService {
    /// A call whose runs count against the bound for as long as any work for it is left.
    private final class CountedCall: WrappingCall {
        let wrapped: any ServiceCall
        private let intake: RunIntake
        private let byteCount: Int

        init(_ call: any ServiceCall, byteCount: Int, _ intake: RunIntake) {
            (wrapped, self.byteCount, self.intake) = (call, byteCount, intake)
            intake.room -= byteCount
        }

        deinit { intake.room += byteCount }

        func fail(_ status: GRPCStatus) { wrapped.fail(status) }
    }

    static var busy: GRPCStatus {
        GRPCStatus(.resourceExhausted, "the node is busy with other runs of imports: try again")
    }

    private unowned let workflows: Workflows
    private let admission: Admission
    private var uploads = RunUploads()
    /// In bytes of requests. A run takes about 4 times its size until it is applied.
    private var room: Int
    /// Only the first is being read, so that the threads stay free for the log.
    private var line: Deque<(reading: RunReading, completion: ([RunChange]) -> Void)> = []

    init(_ workflows: Workflows, _ admission: Admission) {
        (self.workflows, self.admission) = (workflows, admission)
        room = max(1, Int(clamping: workflows.node.limits.node.unstoredByteCountMax / 4))
    }

    func reconcile(now: Nanoseconds) { uploads.dropAbandoned(now: now) }

    func stop() { line.removeAll() }

    func register(on router: Router) {
        router.serve { [self] (call, request: UploadRunRequest) in
            do throws(GRPCStatus) {
                try uploads.add(request, room: room, now: workflows.node.clock.now)
                call.respond([])
            } catch {
                call.fail(error)
            }
        }
        router.serve { [self] (call, request: CheckRunsRequest) in check(call, request) }
        router.serve { [self] (call, request: ImportRunsRequest) in importRuns(call, request) }
    }

    private func check(_ call: any ServiceCall, _ request: CheckRunsRequest) {
        guard let (call, runs) = take(request.runs, request.uploadID, in: request.namespace, for: call) else { return }
        let name = request.namespaceName
        workflows.read(for: call) { [self] engine in
            guard !engine.hasMoved(name) else { return call.failAsMoved() }
            let (namespace, number) = (engine.namespaces[name], engine.namespaces[name]?.number)
            let quota = namespace?.reachedQuota().flatMap { namespace?.explanation(of: $0) }.map {
                "\($0.cause) \($0.remedy)"
            }
            read(RunReading(runs, in: name, importID: request.importID, epoch: nil, workflows)) { [self] changes in
                workflows.runs.scan(for: call, of: number) { database throws(StorageError) -> [ImportResult] in
                    var results = changes.map(\.result)
                    for (index, run) in runs.enumerated() {
                        try results[index].check(run, in: number, quota: quota, database)
                    }
                    return results
                } completion: {
                    call.respond(ImportRunsResponse(results: $0))
                }
            }
        }
    }

    private func importRuns(_ call: any ServiceCall, _ request: ImportRunsRequest) {
        guard let (call, runs) = take(request.runs, request.uploadID, in: request.namespace, for: call) else { return }
        // With the id of another import, a fenced run would be read as terminated.
        workflows.read(request.namespaceName, for: call) { [self] namespace in
            guard let journal = namespace.record.journal, journal.epoch == request.epoch else {
                return call.fail(
                    .failedPrecondition,
                    "this command does not run the import into '\(namespace.name)': "
                        + "let the one that has taken it over finish, or repeat this one")
            }
            let reading = RunReading(runs, in: namespace.name, importID: journal.id, epoch: request.epoch, workflows)
            read(reading) { [self] in propose($0, in: namespace.name, for: call) }
        }
    }

    /// Proposes one command for each held run.
    func change(
        _ runs: [HeldRun], to outcome: ImportOutcome, in namespace: String, for call: any ServiceCall,
        command: (HeldRun) -> ExecutionCommand
    ) {
        let isNamed = runs.allSatisfy {
            [$0.workflowID, $0.runID].allSatisfy { !$0.isEmpty && Validation.name($0, "Id") == nil }
        }
        guard call.accept(unless: isNamed ? nil : "each run needs a valid workflow_id and run_id"),
            let call = admit(call, byteCounts: runs.map(\.problem.utf8.count))
        else { return }
        let changes = runs.map {
            RunChange(workflowID: $0.workflowID, result: ImportResult(outcome: outcome), commands: [command($0)])
        }
        propose(changes, in: namespace, for: call)
    }

    /// Returns nil after it has failed the call.
    private func take(_ runs: [TransferredRun], _ uploadID: String, in namespace: String, for call: any ServiceCall)
        -> (any ServiceCall, [TransferredRun])?
    {
        if uploadID.isEmpty { return admit(call, byteCounts: runs.map(\.byteCount)).map { ($0, runs) } }
        guard call.accept(unless: runs.isEmpty ? nil : "give either runs or upload_id") else { return nil }
        do {
            let run = try TransferredRun(decoding: uploads.take(uploadID, in: namespace))
            return (CountedCall(call, byteCount: run.byteCount, self), [run])
        } catch {
            call.fail(error as? GRPCStatus ?? GRPCStatus(.invalidArgument, "the upload is no TransferredRun: \(error)"))
            return nil
        }
    }

    private func admit(_ call: any ServiceCall, byteCounts: [Int]) -> (any ServiceCall)? {
        if byteCounts.count > ImportCalls.requestRunCountMax {
            call.fail(
                .invalidArgument, "the request has more than \(ImportCalls.requestRunCountMax) runs: send several")
        } else if room <= 0 {
            call.fail(Self.busy)
        } else {
            // An empty call and an empty run take memory, too.
            return CountedCall(call, byteCount: byteCounts.reduce(1_024) { $0 + $1 + 1_024 }, self)
        }
        return nil
    }

    private func read(_ reading: RunReading, completion: @escaping ([RunChange]) -> Void) {
        line.append((reading, completion))
        if line.count == 1 { readFirst() }
    }

    private func readFirst() {
        guard let reading = line.first?.reading else { return }
        workflows.node.environment.work.perform {
            reading.changes()
        } completion: { [self, node = workflows.node] changes in
            // A node that changes its group has ended the calls, and releases `workflows`.
            guard node.phase != .stopped else {
                line.removeAll()
                return
            }
            let first = line.popFirst()
            readFirst()
            first?.completion(changes)
        }
    }

    private func propose(_ changes: [RunChange], in namespace: String, for call: any ServiceCall) {
        let (zones, shard) = (workflows.engine.zones, workflows.engine.namespaces[namespace])
        let changes = changes.map {
            shard?.owns(id: $0.workflowID) == false
                ? RunChange(workflowID: $0.workflowID, result: ImportResult(refusing: "another group has the run")) : $0
        }
        guard let zone = changes.compactMap(\.zone).first(where: { zones.rules(of: $0) == nil }) else {
            return RunProposals(changes, in: namespace, for: call, workflows.group, admission).advance()
        }
        workflows.zones.load(zone, for: call) { [self, node = workflows.node] problem in
            guard node.phase != .stopped else { return }
            if call.accept(unless: problem) { propose(changes, in: namespace, for: call) }
        }
    }
}
