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
        _ = try await answer(update, durationMilliseconds: 0, body)
    }

    /// As `answer(_:_:)`, but waits for `duration` at most. False: no update has come.
    @discardableResult
    @concurrent
    public func answer<Input, Output>(
        _ update: UpdateDefinition<Input, Output>, within duration: Duration, _ body: (Input) async throws -> Output
    ) async throws -> Bool {
        try await answer(update, durationMilliseconds: max(1, duration.milliseconds), body)
    }

    private func answer<Input, Output>(
        _ update: UpdateDefinition<Input, Output>, durationMilliseconds: UInt64, _ body: (Input) async throws -> Output
    ) async throws -> Bool {
        let asked = try await awaited(.update, update.name) { run, epoch, position in
            .signalWait(
                .init(
                    run: run, epoch: epoch, position: position, key: update.name,
                    durationMilliseconds: durationMilliseconds, isUpdate: true))
        }
        guard let input = asked.value else { return false }
        let answer: Result<Payload, any Error>
        do {
            answer = .success(try JSON.encode(try await body(try read(input, "update", update.name))))
        } catch let error as CancellationError { throw error } catch { answer = .failure(error) }
        try await record(answer, HistoryEvent.answerKey(update.name, at: asked.position))
        return true
    }

    private func record(_ answer: Result<Payload, any Error>, _ key: String) async throws {
        do {
            let _: Nothing = try await recorded(.answer, key) { execution, _ in
                let byteCountMax = execution.limits.payloadByteCountMax
                switch answer {
                case .success(let value) where value.data.count <= byteCountMax:
                    return Outcome(value: value, attempt: 1)
                case .success(let value):
                    return Outcome(failure: tooLarge("answer", value.data.count, byteCountMax), attempt: 1)
                case .failure(let error):
                    return Outcome(
                        value: execution.typed(error), failure: execution.runtime.bounded(describe(error)), attempt: 1)
                }
            }
        } catch let error as CancellationError { throw error } catch {
            // The caller gets it.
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
