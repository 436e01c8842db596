import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralModel

// The state in a `SnapshotFile` of release 0.1.0. All by `ByteWriter`: version, group, revision, runs by their index,
// variables by their key, answers in order of arrival, proposals by their node.
// Version 2 adds the trace context of each run.
extension LegacyState {
    package func restore(snapshotFile: [UInt8], in engine: ExecutionMachine) throws(MalformedBytes) {
        var reader = ByteReader(snapshotFile)
        do {
            let version = try reader.byte()
            try reader.require(version == 1 || version == 2, "version 1 or 2 of the machine's state")
            try reader.require(try reader.varint() == engine.group.rawValue, "group \(engine.group)")
            let revision = try reader.varint()
            try runs.restore(try reader.list(minimumByteCount: 32) { try $0.run(engine.group, isTraced: version == 2) })
            let variables = try reader.list(minimumByteCount: 3) {
                (try $0.text(), Variable(value: try $0.string(), revision: try $0.varint()))
            }
            try engine.variables.restore(variables, revision: revision)
            for (request, answer) in try reader.list(minimumByteCount: 3, { try $0.answer() }) {
                try reader.require(answers[request] == nil, "requests that differ")
                answers.remember(request, answer, countMax: .max)
            }
            _ = try reader.list(minimumByteCount: 5) {
                try engine.proposals.restoreWindow(of: NodeID(try $0.varint()), from: &$0)
            }
            try reader.end()
        } catch {
            throw error as? MalformedBytes
                ?? MalformedBytes(offset: reader.offset, expected: "another state (\(error))")
        }
    }
}

extension ByteReader {
    fileprivate mutating func list<Element>(
        minimumByteCount: Int, _ read: (inout ByteReader) throws -> Element
    ) throws -> [Element] {
        try (0..<count(minimumByteCount: minimumByteCount)).map { _ in try read(&self) }
    }

    fileprivate mutating func run(_ group: GroupID, isTraced: Bool) throws -> WorkflowRun {
        let index = LogIndex(try varint())
        var start = Command.Start(
            workflowID: try text(), type: try text(), version: try varint32(), input: try payload(), owner: .none,
            ownerIncarnation: 0, requestID: try text())
        if isTraced { start.trace = TraceContext(try text()) }
        let context = ApplyContext(group: group, index: index, timeMilliseconds: try signed())
        guard let status = WorkflowStatus(rawValue: UInt32(try byte())) else {
            throw MalformedBytes(offset: offset - 1, expected: "a status")
        }
        (start.owner, start.ownerIncarnation) = (NodeID(try varint()), Incarnation(try varint()))
        let (run, isEnded) = (WorkflowRun(start, context), status.isEnded)
        try run.restore(
            status: status, epoch: Epoch(try varint()), stalled: try text(),
            endedMilliseconds: isEnded ? try signed() : 0, endedIndex: isEnded ? LogIndex(try varint()) : 0,
            result: isEnded ? try optionalPayload() : nil, failure: isEnded ? try text() : "")
        for record in try list(minimumByteCount: 16, { try $0.record() }) { try run.restore(record) }
        return run
    }

    private mutating func record() throws -> HistoryEvent {
        let position = try varint32()
        guard let kind = HistoryEventKind(rawValue: try byte()) else {
            throw MalformedBytes(offset: offset - 1, expected: "a kind of record")
        }
        return HistoryEvent(
            position: position, kind: kind, key: try text(), value: try optionalPayload(), failure: try text(),
            attempt: try varint32(), epoch: Epoch(try varint()), index: LogIndex(try varint()),
            timeMilliseconds: try signed(), fireAtMilliseconds: kind == .timer ? try signed() : 0,
            isPending: try kind == .timer && bool())
    }

    fileprivate mutating func answer() throws -> (RequestAnswers.Request, CommandResult) {
        guard let kind = VariableRequestKind(rawValue: try byte()) else {
            throw MalformedBytes(offset: offset - 1, expected: "a kind of request")
        }
        let request = RequestAnswers.Request(kind: kind, id: UTF8Key(try text()))
        return (request, kind.result(flag: try kind != .put && bool(), revision: kind == .delete ? 0 : try varint()))
    }

    fileprivate func require(_ holds: Bool, _ expected: String) throws(MalformedBytes) {
        if !holds { throw MalformedBytes(offset: offset, expected: expected) }
    }

    private mutating func varint32() throws(MalformedBytes) -> UInt32 {
        let value = try varint()
        try require(value <= UInt64(UInt32.max), "a number of at most 32 bits")
        return UInt32(value)
    }

    private mutating func payload() throws(MalformedBytes) -> Payload {
        Payload(encoding: try text(), data: try string())
    }

    private mutating func optionalPayload() throws(MalformedBytes) -> Payload? {
        try bool() ? try payload() : nil
    }
}
