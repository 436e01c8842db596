import RaftoralBase
import RaftoralMessages
import RaftoralModel

/// The validators of the open waits of one execution.
///
/// An update is validated twice. The first time keeps it out of the history, which is only possible while the code waits for it.
/// The second time comes directly before its handler, because the state may have changed in between. That rejection is recorded.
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
            do { input = try JSON.decode(Input.self, payload) } catch {
                return WorkflowFailure(
                    unfit: "the value of the update \"\(name)\" does not fit: \(JSON.explain(error))")
            }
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
        while isRunning, !run.isPaused, let update = validators.unchecked.popFirst() {
            let refusal = rejection(of: update).map { outcome(of: .failure($0)) }
            let verdict = Command.UpdateVerdict(
                run: id, epoch: epoch, admittedIndex: update.index, failure: refusal?.failure ?? "",
                value: refusal?.value)
            if isRunning, let command = encoded(.updateVerdict(verdict)) { propose(command) { $0.judge($1) } }
        }
    }

    /// Nil also if the wait has ended, or a replay has not reached the present state. Then the second validation decides.
    private func rejection(of update: AdmittedUpdate) -> (any Error)? {
        guard calls.gate == nil, let position = messageWaits.oldestOpenWait(for: .update, update.name),
            let check = validators.byPosition[position],
            let input = decoded(update.value, of: "the update \"\(update.name)\"")
        else { return nil }
        return FatalRuns.$suspect.withValue(executor) { check(input) }
    }
}

extension WorkflowContext {
    /// Returns the first update that is not rejected, or a record without a value when the time is over.
    func validUpdate(_ name: String, durationMilliseconds: UInt64, _ check: UpdateValidators.Check?) async throws
        -> HistoryEvent
    {
        var remaining = durationMilliseconds
        while true {
            let asked = try await message(.update, name, durationMilliseconds: remaining, validator: check)
            guard let input = asked.value else { return asked }
            let key = HistoryEvent.answerKey("rejected/\(name)", at: asked.position)
            let outcome: StepOutcome
            // The caller has heard the recorded answer, so it counts whatever has become of the validator.
            if let answer = execution.value.run.answer(toUpdateAt: asked.position) {
                guard answer.key.isExactly(key) else { return asked }
                outcome = StepOutcome(failure: answer.failure, attempt: 1)
            } else {
                guard let error = check?(input) else { return asked }
                outcome = execution.value.outcome(of: .failure(error))
            }
            remaining = rest(of: remaining, after: asked)
            _ = try await record(of: Call(.answer, key)) { _, _ in outcome }
        }
    }
}
