import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

/// The validators of the open waits of one execution.
///
/// An update is validated twice. The first time keeps it out of the history, which is only possible while the code waits for it.
/// The second time comes directly before its handler, because the state may have changed in between. That verdict is one of the
/// `Markers`: the code continues at once, but nothing acts before the verdict is recorded, and replays follow it.
struct UpdateValidators {
    /// Returns why it rejects the input, or nil.
    typealias Check = (Payload) -> (any Error)?

    var byPosition: [UInt32: Check] = [:]
    /// The admitted updates of which the execution has heard. It has heard of all records before them, too.
    fileprivate var known: Set<LogIndex> = []
    fileprivate var unchecked: Deque<AdmittedUpdate> = []

    static func check<Input: Decodable>(_ name: String, by validator: @escaping (Input) throws -> Void) -> Check {
        { payload in
            let input: Input
            do { input = try JSON.decode(Input.self, payload) } catch { return WorkflowFailure(update: name, error) }
            do { try validator(input) } catch { return error }
            return nil
        }
    }
}

extension RunExecution {
    func followAdmittedUpdates() {
        for update in run.admittedUpdates where !validators.known.contains(update.index) {
            validators.unchecked.append(update)
            executor.scheduler.wake(executor)
        }
        validators.known = Set(run.admittedUpdates.map(\.index))
    }

    /// Proposes a verdict on each admitted update. Precondition: the code is at rest.
    func validateUpdates() {
        while isRunning, !run.isPaused, markers.areRecorded, earlyOutcome == nil, !largeValues.isLoading,
            let update = validators.unchecked.first, let input = loaded(update)
        {
            validators.unchecked.removeFirst()
            let refusal = rejection(of: update, input).map { outcome(of: .failure($0)) }
            let verdict = Command.UpdateVerdict(
                run: id, epoch: epoch, admittedIndex: update.index, failure: refusal?.failure ?? "",
                value: refusal?.value)
            if isRunning, let command = encoded(.updateVerdict(verdict)) { propose(command) { $0.judge($1) } }
        }
    }

    /// Nil also if the wait has ended, or a replay has not reached the present state. Then the second validation decides.
    private func rejection(of update: AdmittedUpdate, _ loaded: Result<Payload, StoreFailure>) -> (any Error)? {
        let stored: Payload
        do { stored = try loaded.get() } catch { return error }
        guard calls.gate == nil, let position = messageWaits.oldestOpenWait(for: .update, update.name),
            let check = validators.byPosition[position],
            let input = decoded(stored, of: "the update \"\(update.name)\"")
        else { return nil }
        return FatalRuns.$suspect.withValue(executor) { check(input) }
    }
}

// The second validation.
extension RunExecution {
    /// Decides on the update that the task has just received. Returns its rejection, or nil if its handler runs.
    fileprivate func decide(on asked: HistoryEvent, _ input: Payload, by check: UpdateValidators.Check?) throws
        -> StepOutcome?
    {
        if calls.claimRecorded(marker: asked.acceptanceKey) { return nil }
        // The caller has heard the recorded answer, so it counts whatever has become of the validator.
        if let answer = run.answer(toUpdateAt: asked.position) {
            return answer.key.isExactly(asked.rejectionKey) ? StepOutcome(failure: answer.failure, attempt: 1) : nil
        }
        if !needsVerdict(asked) {
            // Code without a validator leaves no marker, and its handler may have acted.
            if check == nil || mayHavePassedHere || run.isRepaired && asked.index < id.index { return nil }
        }
        if let error = check?(input) { return outcome(of: .failure(error)) }
        let claim = calls.claimNew(marker: asked.acceptanceKey)
        try requireRoom(for: claim, .sideEffect)
        propose(decision: StepOutcome(value: .null, attempt: 1), .sideEffect, of: claim)
        return nil
    }

    /// Whether the wait was recorded with a validator. Then even code without one records its acceptance, so a missing marker
    /// proves that the handler has not acted.
    private func needsVerdict(_ asked: HistoryEvent) -> Bool {
        // An earlier wait, which was cancelled, may have received the update.
        let ownWait = branches.caller.anchor.position.flatMap { run.record(at: $0) }
        return [asked, ownWait].contains {
            $0?.call.traits.intersection([.hasValidator, .checksOnlyFit]) == .hasValidator
        }
    }

    /// Returns when the rejection is recorded. It is a marker, too: another update may pass only because this one has not.
    fileprivate func reject(_ asked: HistoryEvent, with outcome: StepOutcome) async throws {
        let branch = branches.caller
        let claim = try open(Call(.answer, asked.rejectionKey), in: branch)
        defer { endCall(at: claim.position, in: branch) }
        propose(decision: outcome, .answer, of: claim)
        _ = try await record(at: claim.position, outlastsTask: true)
    }
}

extension CallTraits {
    /// Beside `hasValidator`: the wait rejects only what does not fit, and records no verdict.
    static var checksOnlyFit: Self { Self(rawValue: 1 << 12) }
}

extension WorkflowFailure {
    fileprivate init(update name: String, _ error: any Error) {
        self.init(unfit: "the value of the update \"\(name)\" does not fit: \(JSON.explain(error))")
    }
}

extension HistoryEvent {
    fileprivate var acceptanceKey: String { "raftoral/accepted/\(position)" }
    fileprivate var rejectionKey: String { Self.answerKey("rejected/\(key)", at: position) }
}

extension WorkflowContext {
    /// Returns the first update that is not rejected, or a record without a value when the time is over.
    func validUpdate<Input, Output>(
        _ update: UpdateDefinition<Input, Output>, _ length: WaitLength, _ check: UpdateValidators.Check?,
        rivals: [MessageName] = []
    ) async throws -> HistoryEvent {
        var length = length
        let name = update.name
        var admission = check
        if ownExecution?.run.format.rejectsUnfitUpdates == true {
            admission = { [values] payload in
                do { _ = try values.decode(Input.self, payload) } catch { return WorkflowFailure(update: name, error) }
                return check?(payload)
            }
        }
        while true {
            let asked = try await message(
                .update, name, &length, validator: admission, checksOnlyFit: check == nil && admission != nil,
                rivals: rivals)
            guard let input = asked.value, let rejection = try execution.value.decide(on: asked, input, by: check)
            else { return asked }
            try await execution.value.reject(asked, with: rejection)
        }
    }
}
