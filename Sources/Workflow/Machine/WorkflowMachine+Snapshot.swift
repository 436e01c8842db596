import RaftoralBase

// The machine in a snapshot file, which nodes only read. Version 1, all by `ByteWriter`:
//   version, group, revision, runs in order of their index, variables in order of their key,
//   answers to requests in order of arrival, origins in order of their node.
// Version 2 says of each run its trace context, too.
// Version 3 is version 2, then the settings and the requests that are remembered by their fingerprints.
// The indexes over the runs are built anew.
extension WorkflowMachine {
    static var untraced: UInt8 { 1 }
    static var traced: UInt8 { 2 }
    static var settled: UInt8 { 3 }

    func writeSettings(to writer: inout ByteWriter) {
        guard let settings = encodedSettings() else { return }
        writer.append(string: settings)
        let pieces = requests.pieces(from: 0)
        writer.append(varint: UInt64(pieces.count))
        for piece in pieces {
            writer.append(varint: piece.end)
            writer.append(signed: piece.newestMilliseconds)
            writer.append(string: piece.entries)
        }
    }

    private func readSettings(_ reader: inout ByteReader) throws(MalformedBytes) {
        let settings = try reader.string()
        let count = try reader.count(minimumByteCount: 10)
        var pieces: [RequestPiece] = []
        for _ in 0..<count {
            pieces.append(
                RequestPiece(
                    end: try reader.varint(), newestMilliseconds: try reader.signed(), entries: try reader.string()))
        }
        try restore(settings, pieces)
    }

    /// Whether the other machine has the same state. Runs that ended at
    /// `compared` or before are not looked at again.
    public func hasSameState(as other: WorkflowMachine, compared: LogIndex = 0) -> Bool {
        guard group == other.group, revision == other.revision, runs.count == other.runs.count,
            variables == other.variables, origins.count == other.origins.count
        else { return false }
        for (index, run) in runs where !run.status.isEnded || run.endedIndex > compared {
            guard let theirs = other.runs[index], run.isSame(as: theirs) else { return false }
        }
        var (mine, theirs) = (ByteWriter(), ByteWriter())
        answers.write(to: &mine)
        other.answers.write(to: &theirs)
        for node in origins.keys.ordered() {
            guard let window = other.origins[node] else { return false }
            origins[node]?.write(to: &mine)
            window.write(to: &theirs)
        }
        writeSettings(to: &mine)
        other.writeSettings(to: &theirs)
        return mine.bytes == theirs.bytes
    }

    /// The machine that wrote `snapshot`. Throws when the bytes are not what a machine writes.
    public convenience init(snapshot: [UInt8], limits: WorkflowLimits = WorkflowLimits()) throws(MalformedBytes) {
        var reader = ByteReader(snapshot)
        let version = try reader.byte()
        guard (Self.untraced...Self.settled).contains(version) else {
            throw MalformedBytes(offset: 0, expected: "version \(Self.settled) of the machine's state")
        }
        self.init(group: GroupID(try reader.varint()), limits: limits)
        revision = try reader.varint()
        try reader.require(revision < UInt64.max, "a revision that can rise")
        try readRuns(&reader, isTraced: version != Self.untraced)
        try readVariables(&reader)
        answers = try RequestAnswers(from: &reader)
        try readOrigins(&reader)
        if version == Self.settled { try readSettings(&reader) }
        try reader.end()
    }

    private func readRuns(_ reader: inout ByteReader, isTraced: Bool) throws(MalformedBytes) {
        let count = try reader.count(minimumByteCount: 32)
        runs.reserveCapacity(count)
        newest.reserveCapacity(count)
        var last: LogIndex = 0
        for index in 0..<count {
            let run = try WorkflowRun(from: &reader, group: group, isTraced: isTraced)
            try reader.require(index == 0 || run.id.index > last, "runs in rising order")
            last = run.id.index
            if let other = newest[UTF8Key(run.workflowID)] {
                try reader.require(other.status != .running, "one running run per workflow id")
            }
            if !run.requestID.isEmpty {
                try reader.require(runsByRequest[UTF8Key(run.requestID)] == nil, "one run per request id")
            }
            insert(run)
        }
        finishRuns()
    }

    private func readVariables(_ reader: inout ByteReader) throws(MalformedBytes) {
        let count = try reader.count(minimumByteCount: 3)
        variables.reserveCapacity(count)
        var last: UTF8Key?
        for _ in 0..<count {
            let key = UTF8Key(try reader.text())
            let variable = Variable(value: try reader.string(), revision: try reader.varint())
            if let last { try reader.require(last < key, "keys in rising order") }
            try reader.require((1...max(1, revision)).contains(variable.revision), "a revision that was given")
            last = key
            variables[key] = variable
            variableByteCount += Self.byteCount(key.text, variable.value)
        }
    }

    private func readOrigins(_ reader: inout ByteReader) throws(MalformedBytes) {
        let count = try reader.count(minimumByteCount: 5)
        var last: NodeID?
        for _ in 0..<count {
            let node = NodeID(try reader.varint())
            if let last { try reader.require(last < node, "nodes in rising order") }
            last = node
            origins[node] = try ProposalWindow(from: &reader)
        }
    }
}

extension WorkflowRun {
    fileprivate func isSame(as other: WorkflowRun) -> Bool {
        id.index == other.id.index && workflowID.isExactly(other.workflowID) && type.isExactly(other.type)
            && version == other.version && input == other.input && requestID.isExactly(other.requestID)
            && trace == other.trace
            && startedMilliseconds == other.startedMilliseconds && status == other.status && owner == other.owner
            && ownerIncarnation == other.ownerIncarnation && epoch == other.epoch && stalled.isExactly(other.stalled)
            && endedMilliseconds == other.endedMilliseconds && endedIndex == other.endedIndex
            && result == other.result && failure.isExactly(other.failure) && records == other.records
    }

    fileprivate convenience init(
        from reader: inout ByteReader, group: GroupID, isTraced: Bool
    ) throws(MalformedBytes) {
        let index = LogIndex(try reader.varint())
        var start = Command.Start(
            workflowID: try reader.text(), type: try reader.text(), version: try reader.varint32(),
            input: try reader.payload(), owner: .none, ownerIncarnation: 0, requestID: try reader.text())
        if isTraced { start.trace = TraceContext(try reader.text()) }
        let context = ApplyContext(group: group, index: index, timeMilliseconds: try reader.signed())
        self.init(start, context)
        guard let status = WorkflowStatus(rawValue: UInt32(try reader.byte())) else {
            throw MalformedBytes(offset: reader.offset - 1, expected: "a status")
        }
        self.status = status
        owner = NodeID(try reader.varint())
        ownerIncarnation = Incarnation(try reader.varint())
        epoch = Epoch(try reader.varint())
        try reader.require(epoch >= 1 && epoch < Epoch(UInt64.max), "an epoch from 1")
        try reader.require(owner != .none, "an owner")
        stalled = try reader.text()
        if status.isEnded {
            endedMilliseconds = try reader.signed()
            endedIndex = LogIndex(try reader.varint())
            result = try reader.optionalPayload()
            failure = try reader.text()
        }
        byteCount += stalled.utf8.count + (result?.byteCount ?? 0) + failure.utf8.count
        let count = try reader.count(minimumByteCount: 16)
        records.reserveCapacity(count)
        for _ in 0..<count {
            let record = try HistoryEvent(from: &reader)
            if let last = records.last {
                try reader.require(last.position < record.position, "positions in rising order")
            }
            byteCount += record.byteCount
            records.append(record)
        }
    }
}

extension HistoryEvent {
    fileprivate init(from reader: inout ByteReader) throws(MalformedBytes) {
        let position = try reader.varint32()
        guard let kind = HistoryEventKind(rawValue: try reader.byte()) else {
            throw MalformedBytes(offset: reader.offset - 1, expected: "a kind of record")
        }
        self.init(
            position: position, kind: kind, key: try reader.text(), value: try reader.optionalPayload(),
            failure: try reader.text(), attempt: try reader.varint32(), epoch: Epoch(try reader.varint()),
            index: LogIndex(try reader.varint()), timeMilliseconds: try reader.signed(), fireAtMilliseconds: 0,
            isPending: false)
        if kind == .timer {
            fireAtMilliseconds = try reader.signed()
            isPending = try reader.bool()
        }
    }
}

extension RequestAnswers {
    func write(to writer: inout ByteWriter) {
        writer.append(varint: UInt64(order.count))
        for request in order {
            writer.append(request.kind.rawValue)
            writer.append(text: request.id.text)
            switch self[request] {
            case .swapped(let swapped, let revision):
                writer.append(swapped)
                writer.append(varint: revision)
            case .deleted(let existed): writer.append(existed)
            case .variable(let revision): writer.append(varint: revision)
            default: invariantBroken("only the answers to requests about variables are remembered")
            }
        }
    }

    fileprivate init(from reader: inout ByteReader) throws(MalformedBytes) {
        self.init()
        let count = try reader.count(minimumByteCount: 3)
        for _ in 0..<count {
            guard let kind = Kind(rawValue: try reader.byte()) else {
                throw MalformedBytes(offset: reader.offset - 1, expected: "a kind of request")
            }
            let request = Request(kind: kind, id: UTF8Key(try reader.text()))
            try reader.require(self[request] == nil, "requests that differ")
            let answer: CommandResult =
                switch kind {
                case .put: .variable(revision: try reader.varint())
                case .swap: .swapped(try reader.bool(), revision: try reader.varint())
                case .delete: .deleted(existed: try reader.bool())
                }
            remember(request, answer, countMax: .max)
        }
    }
}

extension ByteReader {
    fileprivate func require(_ holds: Bool, _ expected: String) throws(MalformedBytes) {
        if !holds { throw MalformedBytes(offset: offset, expected: expected) }
    }

    fileprivate mutating func varint32() throws(MalformedBytes) -> UInt32 {
        let value = try varint()
        try require(value <= UInt64(UInt32.max), "a number of at most 32 bits")
        return UInt32(value)
    }

    fileprivate mutating func payload() throws(MalformedBytes) -> Payload {
        Payload(encoding: try text(), data: try string())
    }

    fileprivate mutating func optionalPayload() throws(MalformedBytes) -> Payload? {
        try bool() ? try payload() : nil
    }
}
