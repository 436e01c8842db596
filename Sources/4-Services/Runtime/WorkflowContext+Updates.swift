import RaftoralBase
import RaftoralModel

// Updates: what others ask of a run, and get answered.
extension WorkflowContext {
    /// Waits durably for the next update of this name, and answers it with what `body` returns or throws.
    ///
    /// ```swift
    /// try await context.answer(Self.address) { address in
    ///     guard !isShipped else { throw OrderError.tooLate }
    ///     order.address = address
    ///     return order
    /// }
    /// ```
    ///
    /// `body` is a part of the run, and may have steps. An error goes to the caller alone: the run continues.
    @concurrent
    public func answer<Input, Output>(
        _ update: UpdateDefinition<Input, Output>, _ body: (Input) async throws -> Output
    ) async throws {
        _ = try await answer(update, .unlimited, body)
    }

    /// As `answer(_:_:)`, but waits for `duration` at most. False: no update has come.
    @discardableResult
    @concurrent
    public func answer<Input, Output>(
        _ update: UpdateDefinition<Input, Output>, within duration: Duration, _ body: (Input) async throws -> Output
    ) async throws -> Bool {
        handOver(duration, as: "the timeout of a wait")
        return try await answer(update, WaitLength(duration), body)
    }

    /// As `answer(_:_:)`, for the next update that passes `validator`.
    ///
    /// ```swift
    /// try await context.answer(Self.withdraw) { cents in
    ///     balance -= cents
    ///     return balance
    /// } validator: { cents in
    ///     guard cents <= balance else { throw AccountError.overdrawn }
    /// }
    /// ```
    ///
    /// - Parameter validator: throws to reject an update. Its caller gets the error, and the wait continues. An input of another type
    ///   is rejected, too. The validator may read the run's state, and must change nothing: it runs any number of times.
    @concurrent
    public func answer<Input, Output>(
        _ update: UpdateDefinition<Input, Output>, _ body: (Input) async throws -> Output,
        validator: @escaping (Input) throws -> Void
    ) async throws {
        _ = try await answer(
            update, .unlimited, check: UpdateValidators.check(update.name, by: validator), body)
    }

    /// As `answer(_:_:validator:)`, but waits for `duration` at most. False: no valid update has come.
    @discardableResult
    @concurrent
    public func answer<Input, Output>(
        _ update: UpdateDefinition<Input, Output>, within duration: Duration, _ body: (Input) async throws -> Output,
        validator: @escaping (Input) throws -> Void
    ) async throws -> Bool {
        handOver(duration, as: "the timeout of a wait")
        return try await answer(
            update, WaitLength(duration),
            check: UpdateValidators.check(update.name, by: validator), body)
    }

    private func answer<Input, Output>(
        _ update: UpdateDefinition<Input, Output>, _ length: WaitLength, check: UpdateValidators.Check? = nil,
        _ body: (Input) async throws -> Output
    ) async throws -> Bool {
        let asked = try await validUpdate(update, length, check)
        if asked.value == nil, length.isLimited { return false }
        try await handle(asked, as: update, body)
        return true
    }
}

extension RunExecution {
    func outcome(of answer: Result<Payload, any Error>) -> StepOutcome {
        switch answer {
        case .success(let value) where value.data.count <= valueByteCountMax:
            StepOutcome(value: value, attempt: 1)
        case .success(let value):
            StepOutcome(failure: excess(of: value, "answer"), attempt: 1)
        case .failure(is CancellationError):
            StepOutcome(failure: "the workflow has cancelled the handler of the update before its end", attempt: 1)
        case .failure(let error):
            StepOutcome(value: typed(error), failure: runtime.bounded(describe(error)), attempt: 1)
        }
    }
}

/// Something that a run can be asked for, and answers. Declare it once, for those who ask and for the workflow:
///
/// ```swift
/// static let address = Update<Address, Order>("address")
/// ```
public struct UpdateDefinition<Input: Codable & Sendable, Output: Codable & Sendable>: Sendable {
    public let name: String
    public init(_ name: String) { self.name = name }
}
