import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

/// The transfers of one execution. The code sees nothing of them: a command waits for its uploads, and the deliveries wait for a
/// download. A transfer that fails is repeated until it succeeds, and its run shows as stuck meanwhile.
struct LargeValues {
    /// The code receives nothing until a value has come.
    fileprivate(set) var isLoading = false
    /// Values that the code is about to receive, by position, each with its reference.
    fileprivate var atHand: [UInt32: (reference: Payload, value: Payload)] = [:]
    /// The input of the update whose validation comes next.
    fileprivate var update: (index: LogIndex, value: Result<Payload, StoreFailure>)?
    fileprivate var tasks: [WaitID: Task<Void, Never>] = [:]
    /// The transfers that have failed, and are repeated.
    fileprivate var failing: Set<WaitID> = []

    var isIdle: Bool { tasks.isEmpty }
}

extension Payload {
    package static let storeRemedy = "set `store` for large values in all nodes, workers and clients"
}

extension RunExecution {
    /// Nil also if nodes that cannot read references may get the run.
    private var writtenStore: (any PayloadStore)? { run.format.usesStores ? store : nil }

    /// Of a value that the code hands to the cluster, before the codec.
    var valueByteCountMax: Int {
        writtenStore == nil ? limits.payloadByteCountMax : PayloadReference.storedByteCountMax
    }

    /// Without a store, an earlier format takes a reference for a value that does not fit.
    func isInStore(_ value: Payload) -> Bool { value.isReference && (hasStore || run.format.usesStores) }

    /// What a value counts for `shouldContinueAsNew`: 256 MiB in the store as much as 4 MiB in the history.
    func weight(of stored: Payload) -> Int {
        guard stored.isReference, run.format.usesStores else { return stored.data.count }
        return stored.data.count + (PayloadReference(stored)?.size ?? 0) / 64
    }

    func stopTransfers() {
        for task in largeValues.tasks.values { task.cancel() }
        if !largeValues.failing.isEmpty { report(nil, at: RunTrouble.noPosition) }
        largeValues.failing = []
    }

    private func begin(_ body: @escaping (RunExecution, WaitID) async -> Void) -> WaitID {
        let id = makeDelayID()
        let bound = LoopBound((self, body), to: executor.scheduler.loop)
        largeValues.tasks[id] = executor.scheduler.loop.start {
            await bound.value.1(bound.value.0, id)
            let execution = bound.value.0
            execution.largeValues.tasks[id] = nil
            if execution.largeValues.failing.remove(id) != nil, execution.largeValues.failing.isEmpty {
                execution.report(nil, at: RunTrouble.noPosition)
                // Its report has the same place.
                execution.watch.mayHaveReported = true
            }
            execution.executor.scheduler.wake(execution.executor)
        }
        return id
    }

    /// Nil: the transfer is cancelled.
    private func transfer(
        _ id: WaitID, byteCount: Int, givesUp: (StoreFailure) -> Bool,
        _ work: () async throws(StoreFailure) -> Payload
    ) async -> Result<Payload, StoreFailure>? {
        var count: UInt32 = 0
        while !Task.isCancelled {
            let outcome = await runtime.transferLine.inTurn(byteCount: byteCount) {
                () -> Result<Payload, StoreFailure>? in
                do throws(StoreFailure) { return Task.isCancelled ? nil : .success(try await work()) } catch {
                    return .failure(error)
                }
            }
            guard !Task.isCancelled else { break }
            guard case .failure(let failure) = outcome, !givesUp(failure) else { return outcome }
            count = min(count, .max - 1) + 1
            // Each report is an entry of the log, so they become rare.
            if count.nonzeroBitCount == 1, count > 1 || failure.kind != .unavailable {
                largeValues.failing.insert(id)
                runtime.log(self.id, failure.description)
                report(RunTrouble(failureCount: count, message: failure.description), at: RunTrouble.noPosition)
            }
            await executor.scheduler.loop.outcome { completion in
                let timer = runtime.clock.schedule(after: PayloadReference.backoff(after: count)) { completion(()) }
                return {
                    timer.cancel()
                    completion(())
                }
            }
        }
        return nil
    }
}

// MARK: - Downloads

extension RunExecution {
    /// Calls back with nil if the execution stops first.
    /// - Parameter isPatient: false makes a single attempt.
    func load(
        _ reference: Payload, isPatient: Bool = true, then use: @escaping (Result<Payload, StoreFailure>?) -> Void
    ) {
        largeValues.isLoading = true
        _ = begin { execution, id in
            var hasSlot = true
            let outcome = await execution.transfer(id, byteCount: PayloadReference(reference)?.size ?? 0) { _ in
                // The object may be gone for good.
                if isPatient, hasSlot { execution.releaseSlot() }
                hasSlot = !isPatient
                return !isPatient
            } _: { () throws(StoreFailure) in
                try await PayloadReference.download(reference, from: execution.store)
            }
            if !hasSlot { execution.reacquireSlot() }
            execution.largeValues.isLoading = false
            use(outcome)
        }
    }

    /// Puts the value in the place of its reference. False: it is on its way, and the deliveries have to wait.
    func loadValue(of record: inout HistoryEvent) -> Bool {
        let position = record.position
        let held = largeValues.atHand.isEmpty ? nil : largeValues.atHand.removeValue(forKey: position)
        guard let reference = record.value, isInStore(reference) else { return true }
        guard let held, held.reference == reference else {
            load(reference) { [self] outcome in
                if case .success(let value) = outcome { largeValues.atHand[position] = (reference, value) }
            }
            return false
        }
        record.value = held.value
        return true
    }

    /// The input of an update that is not in the history yet. Nil: it is on its way.
    func loaded(_ update: AdmittedUpdate) -> Result<Payload, StoreFailure>? {
        guard isInStore(update.value) else { return .success(update.value) }
        if let held = largeValues.update.take(), held.index == update.index { return held.value }
        load(update.value, isPatient: false) { [self] in largeValues.update = $0.map { (update.index, $0) } }
        return nil
    }
}

// MARK: - Uploads

extension RunExecution {
    /// How long a Swift node or worker that stops waits for the upload of a step's result, and 1 s more for each 16 MiB. Then the step
    /// pauses.
    static let stoppingUploadMillisecondsMax = 2_000
    private static let stopCheckMilliseconds = 250

    /// The values of the command that have to go to the store.
    func values(toUploadOf command: Command) -> [Payload] {
        guard writtenStore != nil else { return [] }
        let limit = limits.payloadByteCountMax
        var large: [Payload] = []
        _ = command.mappingMovableValues { value, mayBeForeign in
            if PayloadReference.isNeeded(for: value, limit: limit, mayBeForeign: mayBeForeign) { large.append(value) }
            return value
        }
        return large
    }

    /// False: the command has no large values. Otherwise `proceed` gets it with their references, once those are durable.
    func uploadsValues(of command: Command, then proceed: @escaping (Command) -> Void) -> Bool {
        guard let store = writtenStore, !isCheck else { return false }
        let limit = limits.payloadByteCountMax
        let large = values(toUploadOf: command)
        guard !large.isEmpty else { return false }
        let workCount = if case .checkpoint = command { 1 } else { 0 }
        unfinishedWorkCount += workCount
        let id = begin { [large] execution, id in
            defer { execution.unfinishedWorkCount -= workCount }
            var references: Deque<Payload> = []
            for value in large {
                let outcome = await execution.transfer(id, byteCount: value.data.count) {
                    $0.kind == .refused
                } _: { () throws(StoreFailure) in
                    try await PayloadReference.upload(value, to: store)
                }
                switch outcome {
                case nil: return
                case .failure(let failure): return execution.giveUp(command, because: failure.description, proceed)
                case .success(let reference): references.append(reference)
                }
            }
            if case .checkpoint(let own) = command, own.kind != .answer, let reference = references.first {
                execution.largeValues.atHand[own.position] = (reference, large[0])
            }
            proceed(
                command.mappingMovableValues { value, mayBeForeign in
                    PayloadReference.isNeeded(for: value, limit: limit, mayBeForeign: mayBeForeign)
                        ? references.popFirst() ?? value : value
                })
        }
        if case .checkpoint(let step) = command, step.kind == .step {
            let patience = Self.stoppingUploadMillisecondsMax + large[0].data.count / (16 << 10)
            watchStop(during: id, milliseconds: patience) {
                $0.giveUp(command, because: "its process has stopped before the store took it", proceed)
            }
        }
        return true
    }

    private func watchStop(during id: WaitID, milliseconds: Int, _ giveUp: @escaping (RunExecution) -> Void) {
        _ = runtime.clock.schedule(after: .milliseconds(UInt64(Self.stopCheckMilliseconds))) { [weak self] in
            guard let self, let task = largeValues.tasks[id], !task.isCancelled else { return }
            let isStopping = executor.scheduler.isFinishing.load(ordering: .relaxed)
            let left = milliseconds - (isStopping ? Self.stopCheckMilliseconds : 0)
            guard left <= 0 else { return watchStop(during: id, milliseconds: left, giveUp) }
            task.cancel()
            giveUp(self)
        }
    }

    /// A step has acted, so it pauses: the next owner must not repeat it.
    private func giveUp(_ command: Command, because reason: String, _ proceed: (Command) -> Void) {
        guard case .checkpoint(var step) = command, step.kind == .step else {
            return stallInsteadOfEnd(Stall(cause: .value, rest: ": \(reason)"))
        }
        step.value = nil
        step.failure = "its result cannot be stored: \(reason)"
        step.isFinal = false
        step.begunCount = calls.nextPosition
        step.exhaustion = StepExhaustion(
            onMaxAttempts: OnMaxAttempts.pause.rawValue,
            formerAttemptCount: run.pauses[step.position]?.attemptCount ?? 0, errorType: StepPause.unstorableType,
            isSingleAttempt: true)
        proceed(.checkpoint(step))
    }
}

extension Command {
    /// Changes the values that may go to a store. Progress, memos, streams and the inputs of activities never do.
    fileprivate func mappingMovableValues(_ change: (Payload, _ mayBeForeign: Bool) -> Payload) -> Command {
        switch self {
        case .checkpoint(var checkpoint)
        where checkpoint.kind != .variable || checkpoint.key != WorkflowRun.progressKey:
            checkpoint.value = checkpoint.value.map { change($0, false) }
            return .checkpoint(checkpoint)
        case .delegation(var delegation) where !delegation.workflowID.isEmpty:
            delegation.input = delegation.input.map { [isSwift = delegation.version != 0] in change($0, !isSwift) }
            delegation.arguments = delegation.arguments.map { [isSwift = delegation.version != 0] in
                change($0, !isSwift)
            }
            return .delegation(delegation)
        case .updateVerdict(var verdict):
            verdict.value = verdict.value.map { change($0, false) }
            return .updateVerdict(verdict)
        case .end(var end):
            let input = end.next?.input.map { change($0, false) }
            end.next?.input = input
            end.result = end.result.map { change($0, false) }
            return .end(end)
        case .checkpoint, .delegation, .start, .timerStart, .timerFire, .signalWait, .ownerChange, .stall, .variablePut,
            .variableCompareAndSwap, .variableDelete, .settings, .execution, .emittedBatch:
            return self
        }
    }
}
