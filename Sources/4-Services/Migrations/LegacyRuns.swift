import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralModel

/// The runs of release 0.1.0 that are in memory. Applies their log entries exactly as that release did; no node executes them.
final class LegacyRuns {
    /// By the index of their start.
    private(set) var all: [LogIndex: WorkflowRun] = [:]
    private var newest: [UTF8Key: WorkflowRun] = [:]
    private var byRequest: [UTF8Key: WorkflowRun] = [:]
    private var running = ChunkedSortedSet<LogIndex>()
    /// In the order of their ends.
    private var ended: Deque<LogIndex> = []
    private var endedByteCount = 0
    private(set) var byteCount = 0
    /// What the store lacks: runs that have changed, and runs that were converted.
    var changed: [LogIndex: WorkflowRun] = [:]
    var handedOver: [LogIndex] = []

    func runningRun(workflowID: String) -> RunID? {
        newest[UTF8Key(workflowID)].flatMap { $0.status == .running ? $0.id : nil }
    }

    /// Fills this empty set with runs in the order of their starts.
    func restore(_ runs: [WorkflowRun]) throws(ImpossibleContent) {
        for (run, next) in zip(runs, runs.dropFirst()) where run.id >= next.id {
            throw ImpossibleContent("run \(next.id) is out of order")
        }
        for run in runs {
            guard runningRun(workflowID: run.workflowID) == nil, byRequest[UTF8Key(run.requestID)] == nil else {
                throw ImpossibleContent("two running runs, or two runs of one request, of workflow '\(run.workflowID)'")
            }
            insert(run)
        }
        for run in runs.filter(\.status.isEnded).ordered(by: { ($0.endedIndex, $0.id) < ($1.endedIndex, $1.id) }) {
            countAsEnded(run)
        }
    }

    // MARK: - Applying

    func start(
        _ start: Command.Start, _ context: ApplyContext, _ engine: ExecutionMachine
    ) throws(CommandRejection) -> CommandResult {
        if let other = engine.run(workflowID: start.workflowID), other.isRunning { throw .alreadyExists(other.id) }
        if let known = byRequest[UTF8Key(start.requestID)] { return .started(known.id, workflowID: known.workflowID) }
        let limits = engine.limits
        try limits.check(start)
        if let other = runningRun(workflowID: start.workflowID) { throw .alreadyExists(other) }
        try limits.require(.runningCount, running.count + 1, max: limits.runningCountMax)
        // Runs in flight keep the last eighth to end in.
        try limits.require(
            .stateByteCount, engine.otherByteCount + WorkflowRun.byteCount(of: start),
            max: limits.stateByteCountMax / 8 * 7)
        let run = WorkflowRun(start, context)
        insert(run)
        changed[run.id.index] = run
        return .started(run.id, workflowID: run.workflowID)
    }

    /// Nil: the command is for none of these runs.
    func apply(
        _ command: Command, _ context: ApplyContext, _ engine: ExecutionMachine
    ) throws(CommandRejection) -> CommandResult? {
        switch command {
        case .end(let end):
            guard let run = try changing(end.run, end.epoch) else { return nil }
            return try apply(end, to: run, context, engine.limits)
        case .checkpoint(let checkpoint):
            guard let run = try changing(checkpoint.run, checkpoint.epoch) else { return nil }
            return try add(HistoryEvent(checkpoint, context), to: run, engine) == nil ? .recorded : .alreadyRecorded
        case .timerStart(let timer):
            guard let run = try changing(timer.run, timer.epoch) else { return nil }
            let (sum, isOverflow) = context.timeMilliseconds.addingReportingOverflow(
                Int64(clamping: timer.durationMilliseconds))
            let record = HistoryEvent(timer, context, fireAtMilliseconds: isOverflow ? .max : sum)
            let known = try add(record, to: run, engine) ?? record
            return known.isPending ? .timerStarted(fireAtMilliseconds: known.fireAtMilliseconds) : .timerFired
        case .timerFire(let fire):
            guard let run = try changing(fire.run, nil) else { return nil }
            guard let timer = run.record(at: fire.position), timer.kind == .timer else {
                throw .unknownTimer(position: fire.position)
            }
            guard !timer.isPending || context.timeMilliseconds >= timer.fireAtMilliseconds else {
                throw .timerNotDue(fireAtMilliseconds: timer.fireAtMilliseconds)
            }
            run.complete(fire.position, index: context.index, timeMilliseconds: context.timeMilliseconds)
            return .timerFired
        case .ownerChange(let change):
            guard let run = try changing(change.run, change.epoch) else { return nil }
            guard run.owner == change.oldOwner else { throw .staleEpoch(current: run.epoch) }
            if change.newOwner == .none { throw .invalid("the run's new owner is none") }
            (run.owner, run.ownerIncarnation) = (change.newOwner, change.newOwnerIncarnation)
            run.epoch = Epoch(run.epoch.rawValue + 1)
            setStalled(run, "")
            return .ownerChanged(run.epoch)
        case .stall(let stall):
            guard let run = try changing(stall.run, stall.epoch) else { return nil }
            if stall.reason.isEmpty { throw .invalid("the reason of the stall is empty") }
            try engine.limits.require(failure: stall.reason)
            guard run.stalled.isEmpty else { return .alreadyRecorded }
            setStalled(run, stall.reason)
            return .stalled
        default: return nil
        }
    }

    /// The run, if it is one of these. Throws unless it is running, under `epoch` if one is given.
    private func changing(_ id: RunID, _ epoch: Epoch?) throws(CommandRejection) -> WorkflowRun? {
        guard let run = all[id.index], run.id == id else { return nil }
        guard run.status == .running else { throw .runEnded(id, run.status) }
        guard epoch ?? run.epoch == run.epoch else { throw .staleEpoch(current: run.epoch) }
        changed[id.index] = run
        return run
    }

    private func apply(
        _ end: Command.End, to run: WorkflowRun, _ context: ApplyContext, _ limits: WorkflowLimits
    ) throws(CommandRejection) -> CommandResult {
        try limits.check(end, of: run)
        byteCount -= run.byteCount
        run.end(
            end.status, result: end.result, failure: end.failure, index: context.index,
            timeMilliseconds: context.timeMilliseconds)
        byteCount += run.byteCount
        countAsEnded(run)
        return .ended
    }

    /// Adds the record and returns nil, or returns what is recorded there under the same kind and key.
    private func add(
        _ record: HistoryEvent, to run: WorkflowRun, _ engine: ExecutionMachine
    ) throws(CommandRejection) -> HistoryEvent? {
        if let known = try run.known(record) { return known }
        try engine.limits.check(record, of: run, stateByteCount: engine.otherByteCount)
        guard record.kind == .timer || (record.value == nil) != record.failure.isEmpty else {
            throw .invalid("a checkpoint has either a value or a failure")
        }
        run.insert(record)
        byteCount += record.byteCount
        return nil
    }

    private func setStalled(_ run: WorkflowRun, _ reason: String) {
        let growth = reason.utf8.count - run.stalled.utf8.count
        run.stalled = reason
        run.byteCount += growth
        byteCount += growth
    }

    // MARK: - Coming and going

    private func insert(_ run: WorkflowRun) {
        all[run.id.index] = run
        newest[UTF8Key(run.workflowID)] = run
        if !run.requestID.isEmpty { byRequest[UTF8Key(run.requestID)] = run }
        running.insert(run.id.index)
        byteCount += run.byteCount
    }

    private func countAsEnded(_ run: WorkflowRun) {
        running.remove(run.id.index)
        ended.append(run.id.index)
        endedByteCount += run.byteCount
    }

    /// The run that ended first, or else the oldest running one.
    private func removeNext() -> WorkflowRun? {
        guard let index = ended.popFirst() ?? running.first, let run = all.removeValue(forKey: index) else {
            return nil
        }
        if run.status.isEnded { endedByteCount -= run.byteCount } else { running.remove(index) }
        if newest[UTF8Key(run.workflowID)] === run { newest[UTF8Key(run.workflowID)] = nil }
        byRequest[UTF8Key(run.requestID)] = nil
        byteCount -= run.byteCount
        return run
    }

    /// How many of the runs that `handOver` gives next are within both limits; at least 1.
    func handOverCount(countMax: Int, byteCountMax: Int) -> Int {
        var (count, total) = (0, 0)
        func take(_ index: LogIndex) -> Bool {
            total += all[index]?.byteCount ?? 0
            guard count < countMax, total <= byteCountMax else { return false }
            count += 1
            return true
        }
        if ended.allSatisfy(take) { running.ascending(take) }
        return max(1, count)
    }

    func handOver(limit: Int) -> [WorkflowRun] {
        var given: [WorkflowRun] = []
        while given.count < limit, let run = removeNext() {
            changed[run.id.index] = nil
            handedOver.append(run.id.index)
            given.append(run)
        }
        return given
    }

    /// Evicts ended runs until they are within their limits. The last one stays, and so does one whose start may be repeated.
    func evictEndedRuns(in engine: ExecutionMachine) {
        let limits = engine.limits
        var byteCountMax = limits.endedByteCountMax
        if engine.settings != nil { byteCountMax = min(byteCountMax, limits.stateByteCountMax / 4 * 3) }
        while ended.count > 1, ended.count > limits.endedCountMax || endedByteCount > byteCountMax,
            !mayStartAgain(ended.first, engine), let run = removeNext()
        {
            changed[run.id.index] = nil
            handedOver.append(run.id.index)
            engine.store(forgotten: run.converted())
        }
    }

    private func mayStartAgain(_ index: LogIndex?, _ engine: ExecutionMachine) -> Bool {
        guard engine.settings != nil, let run = index.flatMap({ all[$0] }), !run.requestID.isEmpty else { return false }
        // Before there were settings, a run ended by the time of day of some node, which may have been far ahead.
        return engine.newestMilliseconds >= run.endedMilliseconds
            && engine.newestMilliseconds &- run.endedMilliseconds <= Int64(engine.limits.rememberedRequestMilliseconds)
    }
}

extension WorkflowRun {
    /// Gives a run that was made from its start the rest of its stored state.
    func restore(
        status: WorkflowStatus, epoch: Epoch, stalled: String, endedMilliseconds: Int64, endedIndex: LogIndex,
        result: Payload?, failure: String
    ) throws(ImpossibleContent) {
        guard epoch >= 1, epoch < Epoch(UInt64.max), owner != .none else {
            throw ImpossibleContent("run \(id) has no owner or no epoch")
        }
        (self.epoch, self.stalled) = (epoch, stalled)
        byteCount += stalled.utf8.count
        end(status, result: result, failure: failure, index: endedIndex, timeMilliseconds: endedMilliseconds)
    }

    func restore(_ record: HistoryEvent) throws(ImpossibleContent) {
        guard records.last.map({ $0.position < record.position }) ?? true else {
            throw ImpossibleContent("the records of run \(id) are out of order")
        }
        insert(record)
    }
}
