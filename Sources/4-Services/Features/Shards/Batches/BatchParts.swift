import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralTransport
import RaftoralWorkflows

/// A batch job of a spread namespace has a part in each shard. The home starts and stops the parts, and adds up their progress.
struct BatchParts {
    /// A shard starts its part of a batch job only this long after the job's start. Later it would select workflows that nobody meant.
    static let partDelayMillisecondsMax: Int64 = 60_000
    /// How long the description of a batch job waits for a shard.
    private static let progressWaitMillisecondsMax: UInt64 = 2_000

    /// What all shards have answered.
    struct Survey {
        var sum = BatchProgress()
        /// The first hashes of the shards that have their part.
        var started: Set<UInt64> = []
        var hasAllParts = true
        var haveAllEnded = true
        /// Names a group that has not answered, or has not recorded the end.
        var silence: String?
    }

    let workflows: Workflows

    // MARK: - At the home

    /// Brings the parts in line with the job, and ends the job if all of them have ended.
    /// - Parameter starts: whether the shard with this first hash gets what it needs to start its part.
    func reconcile(
        _ job: BatchJob, in name: String, starts: @escaping (UInt64) -> Bool = { _ in true },
        completion: @escaping (Survey) -> Void
    ) {
        var brief = job.inquiry
        brief.part?.failure = job.part?.failure ?? ""
        let running = workflows.engine[Batches.self]?.running ?? []
        brief.openMilliseconds = running.filter { $0.namespace == job.namespace }.map(\.startedMilliseconds)
        var whole = brief
        (whole.request, whole.variant, whole.fingerprint) = (job.request, job.variant, job.fingerprint)
        whole.confirmed = job.confirmed
        let timeout = workflows.node.limits.node.listMillisecondsMax + Self.progressWaitMillisecondsMax
        workflows.router?.surveyShards(of: name, keepsTime: true, timeout: .milliseconds(timeout)) { first in
            let start = first > 0 && job.part?.failure == "" && starts(first) ? whole : brief
            return SyncBatchPartRequest(
                namespace: name, start: ExecutionCommand.startBatch(start).encoded(), principal: job.principal,
                namespaceNumber: job.namespace,
                milliseconds: workflows.group.isLeader
                    ? workflows.group.milliseconds : workflows.engine.newestMilliseconds)
        } completion: { answers in
            var survey = Survey(answers)
            guard survey.haveAllEnded else { return completion(survey) }
            workflows.group.propose(.endBatch(jobID: job.request.jobID, sum: survey.sum), in: name) { result in
                if case .failure(let error) = result {
                    survey.silence = "group \(workflows.group.id) has not recorded its end (\(error))"
                }
                completion(survey)
            }
        }
    }

    /// Fails the call if a shard does not answer, so that a job which could run only in part does not begin.
    func checkShards(
        for start: ExecutionCommand.StartBatch, in name: String, _ call: any ServiceCall, _ body: @escaping () -> Void
    ) {
        guard let part = start.part, let number = workflows.engine.namespaces[name]?.number,
            workflows.engine[Batches.self]?.job(start.request.jobID, in: number) == nil
        else { return body() }
        let inquiry = ExecutionCommand.startBatch(.init(request: .init(jobID: start.request.jobID), part: part))
        workflows.router?.surveyShards(of: name, timeout: .milliseconds(Self.progressWaitMillisecondsMax)) { _ in
            SyncBatchPartRequest(namespace: name, start: inquiry.encoded(), namespaceNumber: number)
        } completion: { answers in
            guard let silence = Survey(answers).silence else { return call.isCancelled ? () : body() }
            call.failAsUnavailableEverywhere("no batch job has started, because \(silence): try again when it is back")
        }
    }

    /// Answers a call that has started or stopped the job, once all shards know that.
    func respond(to call: any ServiceCall, about id: String, in name: String, isStop: Bool) {
        guard let namespace = workflows.engine.namespaces[name] else {
            return workflows.router?.shards(of: name).count ?? 1 > 1 ? call.failAsMoved() : call.respond([])
        }
        guard let job = workflows.engine[Batches.self]?.job(id, in: namespace.number), job.awaitsParts else {
            return call.respond([])
        }
        reconcile(job, in: name) { survey in
            guard let silence = survey.silence else { return call.respond([]) }
            call.fail(
                .unavailable,
                "batch job '\(id)' has \(isStop ? "stopped" : "started") only in some groups so far, because \(silence). "
                    + "The cluster keeps trying: describe the job, or repeat the call with the same job id")
        }
    }

    /// Gives `body` the job with the progress of all shards that answer.
    func addUp(_ job: BatchJob, in name: String, _ body: @escaping (BatchJob) -> Void) {
        guard job.awaitsParts else { return body(job) }
        workflows.router?.surveyShards(of: name, timeout: .milliseconds(Self.progressWaitMillisecondsMax)) { _ in
            SyncBatchPartRequest(
                namespace: name, start: ExecutionCommand.startBatch(job.inquiry).encoded(),
                namespaceNumber: job.namespace)
        } completion: { answers in
            let present = workflows.engine[Batches.self]?.job(job.request.jobID, in: job.namespace)
            if let present, !present.awaitsParts { return body(present) }
            var (job, survey) = (job, Survey(answers))
            if let silence = survey.silence { survey.sum.wait = "\(silence); the counts lack that group" }
            job.take(survey.sum)
            body(job)
        }
    }

    // MARK: - At each shard

    func syncBatchPart(_ call: any ServiceCall, _ request: SyncBatchPartRequest) {
        guard case .startBatch(let asked)? = try? ExecutionCommand(stored: request.start), var part = asked.part else {
            return call.fail(.invalidArgument, "the request names no batch job")
        }
        let name = request.namespaceName
        func propose(_ start: ExecutionCommand.StartBatch) {
            workflows.group.propose(.startBatch(start), in: name, by: request.principal) {
                if call.succeeded($0) != nil { report(on: asked, in: name, to: call) }
            }
        }
        workflows.read(for: call) { engine in
            guard let namespace = engine.namespaces[name] else { return call.failAsMoved() }
            guard namespace.number == request.namespaceNumber else { return call.respond(SyncBatchPartResponse()) }
            let known = engine[Batches.self]?.part(of: asked, in: namespace.number)
            let starts = known == nil && asked.request.operation != nil
            let stops = !part.failure.isEmpty && known?.part?.hasEnded != true
            guard !namespace.isHome, starts || stops else { return report(on: asked, in: name, to: call) }
            if !stops, request.milliseconds - Self.partDelayMillisecondsMax > part.homeMilliseconds {
                part.failure =
                    "group \(engine.group) could not start its part within \(Self.partDelayMillisecondsMax / 1_000) s, "
                    + "so the job has left its workflows alone: start another job for them"
            }
            part.hashRange = namespace.range
            var start = asked
            start.part = part
            guard part.failure.isEmpty else { return propose(start) }
            BatchCalls(workflows: workflows).select(for: start, in: name, for: call, completion: propose)
        }
    }

    private func report(on start: ExecutionCommand.StartBatch, in name: String, to call: any ServiceCall) {
        guard let namespace = workflows.engine.namespaces[name] else { return call.failAsMoved() }
        guard let job = workflows.engine[Batches.self]?.part(of: start, in: namespace.number), let part = job.part
        else { return call.respond(SyncBatchPartResponse()) }
        // The job at the home has the sum by now, which must not be added to the other parts.
        if namespace.isHome, !job.awaitsParts { return call.respond(SyncBatchPartResponse(hasPart: true)) }
        // Both halves of a shard keep its ended part, so neither starts it again. Only the lower one counts it.
        let progress = BatchProgress(
            totalCount: max(job.totalCount, job.doneCount), completedCount: job.completedCount,
            failedCount: job.failedCount, problem: job.problem, wait: job.wait, failure: part.failure)
        let isCopy = part.hashRange.first != namespace.range.first
        call.respond(
            SyncBatchPartResponse(hasPart: true, hasEnded: part.hasEnded, progress: isCopy ? [] : progress.encoded()))
    }
}

extension BatchParts.Survey {
    fileprivate init(_ answers: [ShardAnswer<Result<SyncBatchPartResponse, GRPCStatus>>]) {
        self.init()
        for shard in answers {
            if case .failure(let status) = shard.answer {
                silence = "the call to group \(shard.group) has failed (\(status.message))"
            }
            let answer = (try? shard.answer.get()) ?? .init()
            if answer.hasPart { started.insert(shard.range.first) } else { hasAllParts = false }
            if !answer.hasEnded { haveAllEnded = false }
            let part = (try? BatchProgress(stored: answer.progress)) ?? .init()
            sum.totalCount &+= part.totalCount
            sum.completedCount &+= part.completedCount
            sum.failedCount &+= part.failedCount
            if sum.problem.isEmpty { sum.problem = part.problem }
            if sum.wait.isEmpty { sum.wait = part.wait }
            if sum.failure.isEmpty { sum.failure = part.failure }
        }
    }
}

extension BatchJob {
    /// It is the running job at the home of a spread namespace.
    var awaitsParts: Bool { state == .running && part?.hashRange.isHome == true }

    /// This group's share of the job's rate.
    var fraction: Double {
        guard let part else { return 1 }
        let listedCount = request.executions.count
        return listedCount == 0 ? part.hashRange.fraction : Double(max(1, totalCount)) / Double(listedCount)
    }

    /// Names the job for the other shards.
    fileprivate var inquiry: ExecutionCommand.StartBatch {
        .init(request: .init(jobID: request.jobID), part: BatchPart(homeMilliseconds: startedMilliseconds))
    }

    mutating func take(_ sum: BatchProgress) {
        totalCount = max(sum.totalCount, Int64(request.executions.count))
        (completedCount, failedCount, wait) = (sum.completedCount, sum.failedCount, sum.wait)
        problem = sum.failure.isEmpty ? sum.problem : sum.failure
    }
}

extension Temporal.StartBatchOperationRequest {
    /// Leaves the workflows of other shards out of its list.
    func narrowed(to part: BatchPart?, in namespace: String, of namespaces: Namespaces) -> Self {
        guard let range = part?.hashRange else { return self }
        var own = self
        own.executions.removeAll { !range.contains(namespaces.hash(of: $0.workflowID, in: namespace)) }
        return own
    }
}
