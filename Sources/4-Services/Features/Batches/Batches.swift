import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralWorkflows

/// The batch jobs of all namespaces, with their progress. The leader carries them out: see `BatchRunner`.
package final class Batches: Feature, JobKeeper {
    /// Batch jobs of one namespace that run at the same time.
    static let jobCountPerNamespaceMax = 8
    /// Batch jobs of a cluster that run at the same time.
    static let jobCountMax = 64
    /// Ended batch jobs that a cluster remembers. The one that began first is forgotten first.
    static let endedJobCountMax = 1_000
    /// The filter or the reason of a batch job, as far as it is remembered after the job's end; and why a job has failed.
    private static let keptTextByteCountMax = 2_000

    /// In the order of their starts.
    private(set) var running: [BatchJob] = []
    private var ended: [BatchJob] = []
    /// Since the last batch of the store.
    private var changed: Set<LogIndex> = []

    package static var tables: Tables {
        Tables(
            creation: "CREATE TABLE IF NOT EXISTS batch_jobs (number INTEGER PRIMARY KEY, job BLOB NOT NULL);",
            removal: "DELETE FROM batch_jobs;")
    }

    package init(_ stored: StoredState?, in engine: ExecutionMachine) throws {
        try stored?.database.each("SELECT job FROM batch_jobs ORDER BY number") { row in
            let job = try BatchJob(stored: row.bytes(0))
            if job.state == .running { running.append(job) } else { ended.append(job) }
        }
    }

    package static func start(in workflows: Workflows, _ router: Router) {
        BatchCalls(workflows: workflows).register(on: router)
        workflows.add(BatchRunners(workflows))
    }

    package func fill(_ batch: inout StateBatch, from engine: ExecutionMachine) {
        guard batch.replacesMachine || !changed.isEmpty else { return }
        for job in running + ended where changed.remove(job.number) != nil || batch.replacesMachine {
            batch.execute("INSERT OR REPLACE INTO batch_jobs VALUES (?, ?)", .index(job.number), .bytes(job.encoded()))
        }
        for number in changed.ordered() { batch.execute("DELETE FROM batch_jobs WHERE number = ?", .index(number)) }
        changed = []
    }

    package func hasSameState(as other: any Component) -> Bool {
        (other as? Batches).map { running == $0.running && ended == $0.ended } ?? false
    }

    /// The newest first.
    func jobs(in namespace: Namespace.Number) -> [BatchJob] {
        (running + ended).filter { $0.namespace == namespace }.ordered { $0.number > $1.number }
    }

    func job(_ id: String, in namespace: Namespace.Number) -> BatchJob? {
        [running, ended].joined().first { $0.namespace == namespace && $0.request.jobID.isExactly(id) }
    }

    /// The home may have forgotten a job, and given its id to another one. So the time of the start counts, too.
    func part(of start: ExecutionCommand.StartBatch, in namespace: Namespace.Number) -> BatchJob? {
        [running, ended].joined().first {
            $0.namespace == namespace && $0.part?.homeMilliseconds == start.part?.homeMilliseconds
                && $0.request.jobID.isExactly(start.request.jobID)
        }
    }

    // MARK: - Applying

    package func apply(_ command: ExecutionCommand, at milliseconds: Int64, in engine: ExecutionMachine)
        throws(ExecutionRejection) -> ExecutionResult?
    {
        switch command {
        case .startBatch(let start): try apply(start, at: milliseconds, in: engine)
        case .endBatch(let end): try apply(end, at: milliseconds, in: engine)
        default: return nil
        }
        return .done
    }

    private func apply(_ start: ExecutionCommand.StartBatch, at milliseconds: Int64, in engine: ExecutionMachine)
        throws(ExecutionRejection)
    {
        let (id, namespace) = (start.request.jobID, engine.scopeNumber)
        // Its runs were selected before a halving.
        guard engine.namespaces[held: namespace]?.range ?? .whole == start.part?.hashRange ?? .whole else {
            throw .moved
        }
        if let part = start.part, !part.hashRange.isHome { return try apply(start, part, at: milliseconds, in: engine) }
        if let known = job(id, in: namespace) {
            // A repeated call must not act on the runs again.
            guard known.fingerprint != start.fingerprint else { return }
            throw .precondition("another batch job has the id '\(id)' already: choose a new id")
        }
        try requireRoom(in: engine)
        var start = start
        start.part?.homeMilliseconds = milliseconds
        begin(start, at: milliseconds, in: engine)
    }

    /// Starts or stops the part of a shard that is not the home.
    private func apply(
        _ start: ExecutionCommand.StartBatch, _ part: BatchPart, at milliseconds: Int64, in engine: ExecutionMachine
    ) throws(ExecutionRejection) {
        let (id, namespace) = (start.request.jobID, engine.scopeNumber)
        let known = self.part(of: start, in: namespace)
        if known == nil {
            // A recovery of the home has lost that job.
            guard job(id, in: namespace)?.state != .running else {
                throw .exhausted("an earlier batch job '\(id)' still runs in group \(engine.group): wait for its end")
            }
            if part.failure.isEmpty { try requireRoom(in: engine) }
            releaseParts(in: namespace) { $0 < part.homeMilliseconds && !start.openMilliseconds.contains($0) }
            var start = start
            start.part = BatchPart(hashRange: part.hashRange, homeMilliseconds: part.homeMilliseconds, isAwaited: true)
            begin(start, at: milliseconds, in: engine)
        }
        guard !part.failure.isEmpty, known?.part?.hasEnded != true else { return }
        try apply(ExecutionCommand.EndBatch(jobID: id, problem: part.failure), at: milliseconds, in: engine)
    }

    /// - Parameter hasEnded: whether the job that began at this time has ended at the home.
    private func releaseParts(in namespace: Namespace.Number, where hasEnded: (Int64) -> Bool) {
        for place in ended.indices where ended[place].namespace == namespace {
            guard let part = ended[place].part, part.isAwaited, hasEnded(part.homeMilliseconds) else { continue }
            ended[place].part?.isAwaited = false
            changed.insert(ended[place].number)
        }
    }

    private func requireRoom(in engine: ExecutionMachine) throws(ExecutionRejection) {
        let namespace = engine.scopeNumber
        let orphans = running.filter { engine.namespaces[held: $0.namespace] == nil }.map(\.number)
        running.removeAll { orphans.contains($0.number) }
        changed.formUnion(orphans)
        guard running.count < Self.jobCountMax,
            running.count(where: { $0.namespace == namespace }) < Self.jobCountPerNamespaceMax
        else {
            throw .exhausted(
                "\(Self.jobCountPerNamespaceMax) batch jobs may run in a namespace, and \(Self.jobCountMax) in a cluster: "
                    + "wait for one, or stop it")
        }
    }

    private func begin(_ start: ExecutionCommand.StartBatch, at milliseconds: Int64, in engine: ExecutionMachine) {
        running.append(
            BatchJob(
                number: engine.entryIndex, namespace: engine.scopeNumber, request: start.request,
                fingerprint: start.fingerprint,
                state: .running, startedMilliseconds: milliseconds, totalCount: start.totalCount,
                position: start.position, selection: start.selection,
                principal: engine.entryPrincipal, variant: start.variant,
                part: start.part, confirmed: start.confirmed))
        changed.insert(engine.entryIndex)
    }

    private func apply(_ end: ExecutionCommand.EndBatch, at milliseconds: Int64, in engine: ExecutionMachine)
        throws(ExecutionRejection)
    {
        let namespace = engine.scopeNumber
        guard
            let place = running.firstIndex(where: { $0.namespace == namespace && $0.request.jobID.isExactly(end.jobID) }
            )
        else { throw .notFound("no batch job '\(end.jobID)' is running") }
        changed.insert(running[place].number)
        if var sum = end.sum {
            // A stop may have come after the shards were asked.
            if sum.failure.isEmpty { sum.failure = running[place].part?.failure ?? "" }
            running[place].take(sum)
            running[place].part?.failure = sum.failure
        } else {
            running[place].endSteps(failure: Self.shortened(end.problem))
            if running[place].awaitsParts { return }
        }
        var job = running.remove(at: place)
        job.state = (job.part?.failure ?? end.problem).isEmpty ? .completed : .failed
        job.closedMilliseconds = milliseconds
        job.confirmed = []
        job.request = .init(
            visibilityQuery: Self.shortened(job.request.visibilityQuery), jobID: end.jobID,
            reason: Self.shortened(job.request.reason), operation: job.request.operation?.withoutContent)
        ended.insert(job, at: ended.firstIndex { $0.number > job.number } ?? ended.count)
        guard ended.count > Self.endedJobCountMax else { return }
        // The home would start a forgotten part again.
        let oldest = ended.firstIndex { $0.part?.isAwaited != true || engine.namespaces[held: $0.namespace] == nil }
        if let oldest { changed.insert(ended.remove(at: oldest).number) }
    }

    private static func shortened(_ text: String) -> String {
        String(decoding: text.utf8.prefix(keptTextByteCountMax), as: UTF8.self)
    }

    package func isNext(_ step: ExecutionCommand.BatchStep, in namespace: Namespace.Number) -> Bool {
        running.contains {
            $0.number == step.job && $0.namespace == namespace && $0.doneCount == step.doneCount
                && $0.lastStepHash == step.previousHash && $0.part?.hasEnded != true
        }
    }

    package func wait(beforeHalving namespace: Namespace) -> String? {
        guard running.contains(where: { $0.namespace == namespace.number }) else { return nil }
        return "waiting until the batch jobs of '\(namespace.name)' end or are stopped"
    }

    package func dropJobs(outside namespaces: Namespaces) {
        func hasLeft(_ job: BatchJob) -> Bool { namespaces[held: job.namespace] == nil }
        changed.formUnion((running + ended).filter(hasLeft).map(\.number))
        running.removeAll(where: hasLeft)
        ended.removeAll(where: hasLeft)
    }

    package func didPutOff(_ step: ExecutionCommand.BatchStep, reason: String) {
        let wait = Self.shortened(reason)
        guard let place = running.firstIndex(where: { $0.number == step.job && $0.wait != wait }) else { return }
        running[place].wait = wait
        changed.insert(step.job)
    }

    package func didTake(_ step: ExecutionCommand.BatchStep, problem: String?) {
        guard let place = running.firstIndex(where: { $0.number == step.job }) else { return }
        (running[place].wait, running[place].lastStepHash) = ("", step.hash)
        changed.insert(step.job)
        // A part that fails counts for its workflow, which makes the remaining steps outdated.
        guard !step.isPart || problem != nil else { return }
        running[place].position = step.position
        if let problem {
            running[place].failedCount += 1
            running[place].problem = Self.shortened(problem)
        } else {
            running[place].completedCount += 1
        }
    }
}

extension BatchJob {
    var doneCount: Int64 { completedCount + failedCount }

    /// The job takes no further step in this group.
    /// - Parameter failure: empty if it has acted on all runs.
    fileprivate mutating func endSteps(failure: String) {
        guard part?.failure.isEmpty ?? true else { return }
        if failure.isEmpty, selection != nil, doneCount < totalCount {
            problem = "\(totalCount - doneCount) runs matched at the start, but not when the job reached them"
            failedCount = totalCount - completedCount
        }
        (position, selection, wait) = (nil, nil, "")
        if failure.isEmpty { totalCount = doneCount } else { problem = failure }
        part?.hasEnded = true
        part?.failure = failure
    }
}
