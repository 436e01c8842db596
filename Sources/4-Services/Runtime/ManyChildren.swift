import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

// Replays depend on the numbers in this file, so no release may change them.
extension WorkflowContext {
    /// Children that one call of `children` runs at a time.
    static let runningChildCountMax = 1_000
    /// Inputs of one call of `children` whose runs are children of the caller itself. More are divided among batches.
    static let directChildCountMax = 10_000

    /// Runs a child for each input, and returns their results in the order of the inputs.
    ///
    /// ```swift
    /// let receipts = try await context.children(Invoice.self, customers, limit: 20) { "invoice \($0) \(month)" }
    /// ```
    ///
    /// When a child fails, no other one begins, the running ones are cancelled, and the call throws its error once they have ended.
    /// Completed children are not undone. Throws `WorkflowFailure` before any child starts if two of them get the same id.
    ///
    /// An id that has a run of the same input already gets that run's outcome, as with `child(_:_:id:)`.
    ///
    /// - Parameters:
    ///   - limit: how many run at a time, from 1 to 1,000. Nil: 1,000. A call that has begun keeps its number.
    ///   - options: of each child, as for `child(_:_:id:options:)`.
    ///   - id: the workflow id for an input.
    @concurrent
    public func children<C: Workflow>(
        _ workflow: C.Type, _ inputs: [C.Input], limit: Int? = nil, options: StartOptions = StartOptions(),
        id: (C.Input) -> String
    ) async throws -> [C.Output] {
        let ids = inputs.map(id)
        let format = ownExecution?.run.format
        var seen: Set<UTF8Key> = []
        if format?.namesCalls == true, let repeated = ids.first(where: { !seen.insert(UTF8Key($0)).inserted }) {
            throw WorkflowFailure(
                unfit: "two children have the id \"\(repeated)\", so none has started: give each an id of its own")
        }
        let hasBatches = format?.batchesChildren == true
        var width = hasBatches ? Self.runningChildCountMax : Int.max
        if let limit {
            guard limit > 0 else { throw WorkflowFailure(unfit: "the limit of `children` is \(limit): give 1 or more") }
            width = try await computed(Call(.sideEffect, "raftoral/children-limit")) {
                min(limit, Self.runningChildCountMax)
            }
        }
        if hasBatches, inputs.count > Self.directChildCountMax {
            return try await inBatches(workflow, inputs, ids, limit: width, options)
        }
        return try await mapInTasks(inputs.count, limit: width) { index in
            try await self.child(workflow, inputs[index], id: ids[index], options: options)
        }
    }

    func inBatches<C: Workflow>(
        _ workflow: C.Type, _ inputs: [C.Input], _ ids: [String], limit: Int, _ asked: StartOptions
    ) async throws -> [C.Output] {
        var items: [ChildBatch.Item] = []
        for (input, id) in zip(inputs, ids) {
            let (text, key) = (try stored(input, as: "the input of child \"\(id)\"").text, C.runKey.text(for: input))
            items.append(ChildBatch.Item(id: id, input: text, key: key.isEmpty ? nil : key))
        }
        var itemOptions = try options(asked, ofChild: ids[0])
        // A batch is a new run with the newest rules, so a run whose children do not join has to say so.
        if ownExecution?.run.format.joinsChildren == false, asked.idReuse == nil || asked.idReuse == .allow {
            itemOptions = RunOptions.allowingReuse(itemOptions)
        }
        let (batches, encodedOptions) = (ChildBatch.divide(items), itemOptions?.encoded())
        // With 10 batches or more at a time, a slow child holds up only a small part of the work.
        let share = max(1, limit / 10)
        let results = try await mapInTasks(batches.count, limit: limit / share) { index -> [C.Output] in
            let input = ChildBatch.Input(
                type: C.workflowType, version: C.version, options: encodedOptions, limit: share, items: batches[index])
            let id = "\(ChildBatch.workflowType)/\(Call.stored(batches[index][0].id))"
            let record = try await self.record(
                ofChild: ChildBatch.workflowType, version: ChildBatch.version, try JSON.encode(input), id: id,
                idSuffix: self.suffix(ofBatch: id), nil)
            var outputs: [C.Output] = []
            for item in try ChildBatch.records(of: input.items, in: record) {
                outputs.append(try await self.result(of: item, TypedErrors(C.Failure.self)))
            }
            return outputs
        }
        return results.flatMap { $0 }
    }

    /// Another call may divide the same children in another way. So each batch has an id of its own, and only its children join.
    private func suffix(ofBatch id: String) -> String {
        guard let execution = ownExecution, execution.run.format.joinsChildren else { return "" }
        return "@" + execution.nextKeys(for: "batch \(execution.run.uuid) \(id)")
    }
}

/// Calls `body` for each index below `count`, in at most `limit` tasks at a time. The first error cancels the other tasks.
@concurrent
private func mapInTasks<Value: Sendable>(
    _ count: Int, limit: Int, _ body: @escaping @Sendable (Int) async throws -> Value
) async throws -> [Value] {
    try await withThrowingTaskGroup(of: (Int, Value).self) { group in
        var results: [Int: Value] = [:]
        for index in 0..<count {
            if index >= limit, let (ended, result) = try await group.next() { results[ended] = result }
            group.addTask { (index, try await body(index)) }
        }
        for try await (ended, result) in group { results[ended] = result }
        return (0..<count).compactMap { results[$0] }
    }
}

/// Runs a part of the inputs of a large call of `children`, so that the caller's history needs only one record for them. It passes
/// their values on as JSON, without knowing their types.
struct ChildBatch: Workflow {
    static let workflowType = "raftoral/children"
    static let isStrict = true

    struct Item: Codable, Sendable {
        var id: String
        var input: String
        var key: String?
    }

    struct Input: Codable, Sendable {
        var type: String
        var version: UInt32
        /// `RunOptions`, encoded.
        var options: [UInt8]?
        var limit: Int
        var items: [Item]
    }

    /// How the first item has failed.
    struct Failure: Error, Codable, CustomStringConvertible {
        var id: String
        var message: String
        var error: String?

        var description: String { "child \"\(id)\" failed: \(message)" }
    }

    func run(_ batch: Input, _ context: Context<Self>) async throws -> [String] {
        let options = try batch.options.map { try RunOptions(decoding: $0) }
        return try await mapInTasks(batch.items.count, limit: max(1, batch.limit)) { index in
            let item = batch.items[index]
            let record = try await context.record(
                ofChild: batch.type, version: batch.version, Payload(text: item.input), id: item.id, options,
                key: item.key ?? "")
            guard record.failure.isEmpty else {
                throw Failure(id: item.id, message: record.failure, error: record.value?.text)
            }
            return (record.value ?? .null).text
        }
    }

    /// Into 250 items or 512 KiB each, which leaves the input and the result of a batch room in one payload.
    fileprivate static func divide(_ items: [Item]) -> [[Item]] {
        var batches: [[Item]] = []
        var byteCount = 0
        for item in items {
            byteCount += item.input.utf8.count
            if batches.last.map({ $0.count == 250 }) ?? true || byteCount > 512 << 10 {
                batches.append([])
                byteCount = item.input.utf8.count
            }
            batches[batches.count - 1].append(item)
        }
        return batches
    }

    /// The records that the items would have had as children of the caller. Of a batch that has failed, only that of the failure.
    fileprivate static func records(of items: [Item], in batch: HistoryEvent) throws -> [HistoryEvent] {
        func record(_ id: String, _ value: String?, failure: String = "") -> HistoryEvent {
            var record = batch
            record.key = id
            record.value = value.map { Payload(text: $0) }
            record.failure = failure
            return record
        }
        guard let value = batch.value else { return [batch] }
        guard batch.failure.isEmpty else {
            let failure = try JSON.decode(Failure.self, value)
            return [record(failure.id, failure.error, failure: failure.message)]
        }
        return zip(items, try JSON.decode([String].self, value)).map { record($0.id, $1) }
    }
}

extension Payload {
    fileprivate init(text json: String) { self.init(data: Array(json.utf8)) }

    fileprivate var text: String { String(decoding: data, as: UTF8.self) }
}
