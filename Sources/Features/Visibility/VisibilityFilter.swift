import RaftoralTemporalMessages

/// The filters of lists, as the Web UI and the command line write them: comparisons joined by AND, OR, NOT and parentheses.
///
///     WorkflowType = 'order' AND (ExecutionStatus = 'Running' OR StartTime > '2026-01-01T00:00:00Z')
struct VisibilityFilter {
    struct Malformed: Error { let reason: String }

    private indirect enum Condition {
        case all
        case compare(String, Comparison, [Value])
        case isNull(String)
        case not(Condition)
        case and(Condition, Condition)
        case or(Condition, Condition)
    }

    private enum Comparison { case equal, less, lessOrEqual, greater, greaterOrEqual, any, between, startsWith }

    private enum Value: Equatable {
        case text(String)
        case number(Double)

        func isLess(than other: Value) -> Bool? {
            switch (self, other) {
            case (.text(let one), .text(let other)): one < other
            case (.number(let one), .number(let other)): one < other
            default: nil
            }
        }
    }

    private var root = Condition.all
    private(set) var isGroupedByStatus = false

    /// Levels of the filter of a list. Each level takes some of the stack.
    private static let depthMax = 50

    /// The filter of a list. Terms in a row make a tree as deep as they are many.
    private static let byteCountMax = 16 << 10

    init(_ text: String) throws(Malformed) {
        guard text.utf8.count <= Self.byteCountMax else {
            throw Malformed(reason: "it has more than \(Self.byteCountMax) bytes")
        }
        var words = Words(text)
        if words.next != nil, !words.isNext("GROUP"), !words.isNext("ORDER") { root = try Self.or(&words, depth: 0) }
        if words.take("GROUP") {
            guard words.take("BY"), words.takeName() == "ExecutionStatus" else {
                throw Malformed(reason: "groups are by ExecutionStatus only")
            }
            isGroupedByStatus = true
        }
        // Lists have one order: the newest first.
        if words.take("ORDER") { while words.next != nil { words.advance() } }
        if let rest = words.next { throw Malformed(reason: "unexpected '\(rest)'") }
    }

    // MARK: - Reading

    private struct Words {
        private var words: ArraySlice<String>
        init(_ text: String) { words = Self.split(text)[...] }

        var next: String? { words.first }
        mutating func advance() { _ = words.popFirst() }
        func isNext(_ word: String) -> Bool { next?.uppercased() == word }

        mutating func take(_ word: String) -> Bool {
            guard isNext(word) else { return false }
            advance()
            return true
        }

        mutating func takeName() -> String? {
            guard let word = next, let first = word.first, first.isLetter || first == "`" || first == "_" else {
                return nil
            }
            advance()
            return word.filter { $0 != "`" }
        }

        mutating func takeValue() -> Value? {
            guard let word = next else { return nil }
            if let quote = word.first, quote == "'" || quote == "\"" {
                advance()
                return .text(String(word.dropFirst().dropLast()))
            }
            if let number = Double(word) {
                advance()
                return .number(number)
            }
            guard ["TRUE", "FALSE"].contains(word.uppercased()) else { return nil }
            advance()
            return .text(word.lowercased())
        }

        /// Names, numbers, signs, and texts with their quotes; a quote within a text is written twice or after a backslash.
        private static func split(_ text: String) -> [String] {
            var words: [String] = []
            var rest = Array(text)[...]
            while let first = rest.first {
                if first.isWhitespace {
                    rest.removeFirst()
                } else if first == "'" || first == "\"" {
                    var word = "\(rest.removeFirst())"
                    while let next = rest.popFirst() {
                        if next == "\\", let escaped = rest.popFirst() {
                            word.append(escaped)
                        } else if next == first {
                            if rest.first != first { break }
                            word.append(rest.removeFirst())
                        } else {
                            word.append(next)
                        }
                    }
                    words.append(word + "\(first)")
                } else if "()=,<>!".contains(first) {
                    var word = "\(rest.removeFirst())"
                    if "<>!".contains(first), rest.first == "=" { word.append(rest.removeFirst()) }
                    words.append(word)
                } else {
                    let word = rest.prefix { !$0.isWhitespace && !"()=,<>!'\"".contains($0) }
                    rest = rest.dropFirst(word.count)
                    words.append(String(word))
                }
            }
            return words
        }
    }

    private static func or(_ words: inout Words, depth: Int) throws(Malformed) -> Condition {
        guard depth < depthMax else { throw Malformed(reason: "it has more than \(depthMax) levels") }
        var node = try and(&words, depth: depth)
        while words.take("OR") { node = .or(node, try and(&words, depth: depth)) }
        return node
    }

    private static func and(_ words: inout Words, depth: Int) throws(Malformed) -> Condition {
        var node = try term(&words, depth: depth)
        while words.take("AND") { node = .and(node, try term(&words, depth: depth)) }
        return node
    }

    private static func term(_ words: inout Words, depth: Int) throws(Malformed) -> Condition {
        guard depth < depthMax else { throw Malformed(reason: "it has more than \(depthMax) levels") }
        if words.take("NOT") { return .not(try term(&words, depth: depth + 1)) }
        if words.take("(") {
            let node = try or(&words, depth: depth + 1)
            guard words.take(")") else { throw Malformed(reason: "a parenthesis is not closed") }
            return node
        }
        guard let name = words.takeName() else {
            throw Malformed(reason: "'\(words.next ?? "the end")' is no attribute")
        }
        return try comparison(of: name, &words)
    }

    private static func comparison(of name: String, _ words: inout Words) throws(Malformed) -> Condition {
        func value() throws(Malformed) -> Value {
            guard let value = words.takeValue() else {
                throw Malformed(reason: "\(name) is compared with '\(words.next ?? "nothing")', which is no value")
            }
            return value
        }
        if words.take("IS") {
            let isNegated = words.take("NOT")
            guard words.take("NULL") else { throw Malformed(reason: "IS is followed by NULL or NOT NULL") }
            return isNegated ? .not(.isNull(name)) : .isNull(name)
        }
        let isNegated = words.take("NOT")
        func result(_ comparison: Comparison, _ values: [Value]) -> Condition {
            isNegated ? .not(.compare(name, comparison, values)) : .compare(name, comparison, values)
        }
        if words.take("STARTS_WITH") { return result(.startsWith, [try value()]) }
        if words.take("BETWEEN") {
            let first = try value()
            guard words.take("AND") else { throw Malformed(reason: "BETWEEN has two values with AND between them") }
            return result(.between, [first, try value()])
        }
        if words.take("IN") {
            guard words.take("(") else { throw Malformed(reason: "IN is followed by a list in parentheses") }
            var values = [try value()]
            while words.take(",") { values.append(try value()) }
            guard words.take(")") else { throw Malformed(reason: "the list of IN is not closed") }
            return result(.any, values)
        }
        let signs: [String: Comparison] = [
            "=": .equal, "<": .less, "<=": .lessOrEqual, ">": .greater, ">=": .greaterOrEqual,
        ]
        if words.take("!=") { return .not(.compare(name, .equal, [try value()])) }
        guard let sign = words.next, let comparison = signs[sign] else {
            throw Malformed(reason: "\(name) is followed by '\(words.next ?? "nothing")', which is no comparison")
        }
        words.advance()
        return result(comparison, [try value()])
    }

    // MARK: - Matching

    func matches(_ info: Temporal.WorkflowExecutionInfo) -> Bool { Self.matches(root) { Self.values(of: $0, info) } }

    func matches(_ worker: Temporal.WorkerHeartbeat) -> Bool { Self.matches(root) { Self.values(of: $0, worker) } }

    private static func matches(_ node: Condition, _ values: (String) -> [Value]) -> Bool {
        switch node {
        case .all: true
        case .not(let node): !matches(node, values)
        case .and(let one, let other): matches(one, values) && matches(other, values)
        case .or(let one, let other): matches(one, values) || matches(other, values)
        case .isNull(let name): values(name).isEmpty
        case .compare(let name, let comparison, let asked):
            values(name).contains { compare($0, comparison, asked.map { adapt($0, to: name) }) }
        }
    }

    private static func compare(_ value: Value, _ comparison: Comparison, _ asked: [Value]) -> Bool {
        guard let first = asked.first else { return false }
        switch comparison {
        case .equal, .any: return asked.contains(value)
        case .less: return value.isLess(than: first) ?? false
        case .greater: return first.isLess(than: value) ?? false
        case .lessOrEqual: return first.isLess(than: value).map { !$0 } ?? false
        case .greaterOrEqual: return value.isLess(than: first).map { !$0 } ?? false
        case .between: return compare(value, .greaterOrEqual, [first]) && compare(value, .lessOrEqual, [asked[1]])
        case .startsWith:
            guard case .text(let text) = value, case .text(let start) = first else { return false }
            return text.hasPrefix(start)
        }
    }

    private static let times = ["StartTime", "CloseTime", "ExecutionTime", "HeartbeatTime"]

    /// Times are compared as numbers.
    private static func adapt(_ value: Value, to name: String) -> Value {
        guard times.contains(name), case .text(let text) = value, let time = UTCTime(text) else { return value }
        return .number(time.seconds)
    }

    private static func time(_ stamp: Temporal.Timestamp?) -> [Value] {
        stamp.map { [.number(Double($0.seconds) + Double($0.nanos) / 1e9)] } ?? []
    }

    private static func values(of name: String, _ worker: Temporal.WorkerHeartbeat) -> [Value] {
        switch name {
        case "WorkerInstanceKey": [.text(worker.workerInstanceKey)]
        case "WorkerIdentity": [.text(worker.workerIdentity)]
        case "HostName": [.text(worker.hostInfo?.hostName ?? "")]
        case "TaskQueue": [.text(worker.taskQueue)]
        case "SdkName": [.text(worker.sdkName)]
        case "SdkVersion": [.text(worker.sdkVersion)]
        case "WorkerStatus": [.text(worker.status == .shuttingDown ? "ShuttingDown" : "Running")]
        case "StartTime": time(worker.startTime)
        case "HeartbeatTime": time(worker.heartbeatTime)
        default: []
        }
    }

    private static func values(of name: String, _ info: Temporal.WorkflowExecutionInfo) -> [Value] {
        switch name {
        case "WorkflowId": return [.text(info.execution?.workflowID ?? "")]
        case "RunId": return [.text(info.execution?.runID ?? "")]
        case "WorkflowType": return [.text(info.type?.name ?? "")]
        case "TaskQueue": return [.text(info.taskQueue)]
        case "ExecutionStatus": return [.text(info.status.name)]
        case "StartTime": return time(info.startTime)
        case "CloseTime": return time(info.closeTime)
        case "ExecutionTime": return time(info.executionTime)
        case "HistoryLength": return [.number(Double(info.historyLength))]
        case "HistorySizeBytes": return [.number(Double(info.historySizeBytes))]
        default: return custom(name, info)
        }
    }

    /// A search attribute that a workflow has set: a value in JSON, or a list of them.
    private static func custom(_ name: String, _ info: Temporal.WorkflowExecutionInfo) -> [Value] {
        guard let attributes = try? Temporal.SearchAttributes(decoding: info.searchAttributes),
            let payload = attributes.indexedFields[name]
        else { return [] }
        var words = Words(
            String(decoding: payload.data.filter { $0 != UInt8(ascii: "[") && $0 != UInt8(ascii: "]") }, as: UTF8.self))
        var values: [Value] = []
        while words.next != nil {
            guard let value = words.takeValue() else {
                words.advance()
                continue
            }
            values.append(value)
        }
        return values
    }
}
