import FoundationEssentials
import RaftoralBase
import RaftoralModel

/// One thing that `WorkflowContext.select(_:_:)` waits for, with its handler.
public struct WorkflowChoice {
    fileprivate typealias Handler = () async throws -> Void

    /// Nil: it is a time.
    fileprivate let name: MessageName?
    fileprivate let wait: (WorkflowContext, _ rivals: [MessageName]) async throws -> Handler

    /// The oldest signal of this name that the run has not received, as `WorkflowContext.next(_:)` returns it.
    public static func signal<Value>(
        _ signal: WorkflowSignal<Value>, _ body: @escaping (Value) async throws -> Void
    ) -> Self {
        Self(name: MessageName(.signal, signal.name)) { context, rivals in
            let value = try await context.next(signal, before: rivals)
            return { try await body(value) }
        }
    }

    /// The next update of this name. Its caller gets what `body` returns or throws, as with `WorkflowContext.answer(_:_:validator:)`.
    /// - Parameter validator: throws to reject an update. The wait then continues.
    public static func update<Input, Output>(
        _ update: UpdateDefinition<Input, Output>, _ body: @escaping (Input) async throws -> Output,
        validator: ((Input) throws -> Void)? = nil
    ) -> Self {
        let check = validator.map { UpdateValidators.check(update.name, by: $0) }
        return Self(name: MessageName(.update, update.name)) { context, rivals in
            let asked = try await context.validUpdate(update, .unlimited, check, rivals: rivals)
            return { try await context.handle(asked, as: update, body) }
        }
    }

    /// The time `date`, by the cluster's clock.
    public static func deadline(_ date: Date, _ body: @escaping () async throws -> Void) -> Self {
        time(WaitLength(until: date), given: date, body)
    }

    /// The end of `duration`, counted from the call of `select`.
    public static func timeout(_ duration: Duration, _ body: @escaping () async throws -> Void) -> Self {
        time(WaitLength(duration), given: duration, body)
    }

    /// - Parameter given: the time as the code has given it. `length` is rounded, which could hide a clock from a test.
    private static func time(_ length: WaitLength, given: any Sendable, _ body: @escaping Handler) -> Self {
        Self(name: nil) { context, _ in
            context.handOver(given, as: "the time of a select")
            try await context.sleep(length, "deadline")
            return body
        }
    }
}

extension WorkflowContext {
    /// Waits durably for the first of several messages and times, takes exactly that one, and runs its handler.
    ///
    /// ```swift
    /// try await context.select(
    ///     .signal(Self.price) { plan.cents = $0 },
    ///     .update(Self.address) { plan.address = $0; return plan },
    ///     .deadline(plan.nextBill) { try await bill(plan, context) })
    /// ```
    ///
    /// Of the messages that have arrived already, the oldest one is taken, also if a deadline has passed. The others stay for later
    /// waits. The handler is a part of the calling task: it may change variables and have steps, and no other choice interrupts it.
    /// The call throws what the handler throws, except that the error of an update goes to its caller.
    @concurrent
    public func select(_ choice: WorkflowChoice, _ others: WorkflowChoice...) async throws {
        try requireOwnTask()
        let loop = run.scheduler.loop
        let choices = LoopBound([choice] + others, to: loop)
        let names = choices.value.compactMap(\.name)
        let handler = try await first(of: 1 + others.count) { [self] index -> LoopBound<WorkflowChoice.Handler>? in
            let choice = choices.value[index]
            return LoopBound(try await choice.wait(self, names.filter { $0 != choice.name }), to: loop)
        }
        try await handler.value()
    }

    /// Races waits. The code gets one record at a time, so the others are cancelled before any of them receives its own.
    /// Precondition: at least one of them returns a value or throws.
    func first<Value: Sendable>(of count: Int, _ wait: @escaping @Sendable (Int) async throws -> Value?) async throws
        -> Value
    {
        try await withThrowingTaskGroup(of: Value?.self) { group in
            for index in 0..<count { group.addTask { try await wait(index) } }
            defer { group.cancelAll() }
            while let result = try await group.next() {
                if let result { return result }
            }
            invariantBroken("a race has a winner")
        }
    }

    /// Waits for a signal or an update. Returns a record without a value when the time is over.
    /// - Parameter rivals: what the other choices of its `select` wait for. Their older messages come first.
    func message(
        _ kind: HistoryEventKind, _ name: String, _ length: inout WaitLength,
        validator: UpdateValidators.Check? = nil, checksOnlyFit: Bool = false, rivals: [MessageName] = []
    ) async throws -> HistoryEvent {
        var call = Call(kind, name)
        if validator != nil { call.traits = .hasValidator }
        if checksOnlyFit { call.traits.insert(.checksOnlyFit) }
        while true {
            let record = try await wait(call, &length, validator: validator)
            guard !rivals.isEmpty, try await execution.value.givesWay(record, to: rivals) else { return record }
        }
    }
}

extension RunExecution {
    /// Messages that have arrived before their waits are recorded in the order of the waits. A marker tells each replay that the
    /// task has put this one back, because the order of arrival is not in every copy of a history.
    fileprivate func givesWay(_ record: HistoryEvent, to rivals: [MessageName]) async throws -> Bool {
        let marker = Call(.sideEffect, "raftoral/later")
        guard run.format.namesCalls, calls.expects(marker) || hasMessage(olderThan: record, among: rivals) else {
            return false
        }
        try await putBack(record, recording: marker)
        return true
    }

    /// Leaves the message that the task has just received to a later wait.
    func putBack(_ record: HistoryEvent, recording marker: Call) async throws {
        messageWaits.putBack(record)
        recordEvent(at: record.position)
        let branch = branches.caller
        let claim = try open(marker, in: branch)
        defer { endCall(at: claim.position, in: branch) }
        propose(decision: StepOutcome(value: .null, attempt: 1), .sideEffect, of: claim)
        _ = try await self.record(at: claim.position)
    }

    private func hasMessage(olderThan record: HistoryEvent, among names: [MessageName]) -> Bool {
        guard let arrival = run.arrival(at: record.position) else { return false }
        return run.unreadMessages(at: messageWaits.undeliveredPositions).contains {
            $0.arrival < arrival && names.contains(MessageName($0.kind, $0.name))
        }
    }
}
