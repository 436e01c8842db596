import RaftoralTemporalMessages

/// A list filter, with the meaning that docs/reference/lists.md gives it.
package indirect enum ListCondition {
    package enum Value: Comparable {
        case text(String)
        case number(Double)
        /// A time or a duration.
        case milliseconds(Int64)
        case flag(String)

        fileprivate var literal: String {
            switch self {
            case .text(let text): "'\(text)'"
            case .number(let number): Int(exactly: number).map { "\($0)" } ?? "\(number)"
            case .milliseconds(let time): "\(time * 1_000_000)"
            case .flag(let word): word
            }
        }
    }

    /// The relation is written as in a filter, such as `NOT IN`.
    case comparison(name: String, relation: String, Value, Value)
    case and(Self, Self)
    case or(Self, Self)
    case not(Self)

    package static let names = [
        "WorkflowId", "RunId", "WorkflowType", "TaskQueue", "ExecutionStatus", "ParentWorkflowId", "RootWorkflowId",
        "StartTime",
        "ExecutionTime", "CloseTime", "ExecutionDuration", "Color", "Amount", "Ratio", "Urgent",
    ]

    package static func relations(of name: String, _ value: Value) -> [String] {
        let common = ["=", "=", "!=", "IN", "NOT IN"]
        let ranges = ["<", "<=", ">", ">=", "BETWEEN", "NOT BETWEEN", "IS NULL", "IS NOT NULL"]
        if ["ExecutionStatus", "RunId", "Urgent"].contains(name) { return common }
        guard case .text = value else { return common + ranges }
        return common + ranges + ["STARTS_WITH", "NOT STARTS_WITH"]
    }

    package static func value(_ name: String, of run: Temporal.WorkflowExecutionInfo) -> Value? {
        switch name {
        case "WorkflowId": return run.execution.map { .text($0.workflowID) }
        case "RunId": return run.execution.map { .text($0.runID) }
        case "WorkflowType": return run.type.map { .text($0.name) }
        case "TaskQueue": return .text(run.taskQueue)
        case "ExecutionStatus": return .text(title(of: run.status))
        case "ParentWorkflowId": return run.parentExecution.map { .text($0.workflowID) }
        case "RootWorkflowId": return run.rootExecution.map { .text($0.workflowID) }
        case "StartTime": return run.startTime.map { .milliseconds($0.inMilliseconds) }
        case "ExecutionTime": return run.executionTime.map { .milliseconds($0.inMilliseconds) }
        case "CloseTime": return run.closeTime.map { .milliseconds($0.inMilliseconds) }
        case "ExecutionDuration":
            return run.closeTime == nil ? nil : .milliseconds(run.executionDuration.inMilliseconds)
        default:
            guard let json = run.attributes[name].map({ String(decoding: $0.data, as: UTF8.self) }) else { return nil }
            return json.first == "\""
                ? .text(json.filter { $0 != "\"" }) : Double(json).map(Value.number) ?? .flag(json)
        }
    }

    package static func title(of status: Temporal.WorkflowExecutionStatus) -> String {
        let titles = [
            "Running", "Completed", "Failed", "Canceled", "Terminated", "ContinuedAsNew", "TimedOut", "Paused",
        ]
        return titles.dropFirst(max(0, Int(status.rawValue) - 1)).first ?? ""
    }

    package var text: String {
        switch self {
        case .and(let one, let other): "\(one.text) AND \(other.text)"
        case .or(let one, let other): "(\(one.text) OR \(other.text))"
        case .not(let inner): "NOT (\(inner.text))"
        case .comparison(let name, let relation, let one, let other):
            switch relation {
            case "IS NULL", "IS NOT NULL": "\(name) \(relation)"
            case "IN", "NOT IN": "\(name) \(relation) (\(one.literal), \(other.literal))"
            case "BETWEEN", "NOT BETWEEN": "\(name) \(relation) \(one.literal) AND \(other.literal)"
            default: "\(name) \(relation) \(one.literal)"
            }
        }
    }

    /// Nil stands for SQL's unknown: a run without the attribute matches neither a comparison nor its negation.
    package func matches(_ run: Temporal.WorkflowExecutionInfo) -> Bool? {
        switch self {
        case .not(let inner): return inner.matches(run).map(!)
        case .or(let one, let other): return Self.not(.and(.not(one), .not(other))).matches(run)
        case .and(let one, let other):
            let both = [one.matches(run), other.matches(run)]
            return both.contains(false) ? false : both.contains(nil) ? nil : true
        case .comparison(let name, let relation, let one, let other):
            let found = Self.value(name, of: run)
            if relation.hasPrefix("IS") { return (found == nil) == (relation == "IS NULL") }
            guard let value = found ?? (name == "CloseTime" ? .milliseconds(.max) : nil) else { return nil }
            return Self.holds(value, relation, one, other)
        }
    }

    private static func holds(_ value: Value, _ relation: String, _ one: Value, _ other: Value) -> Bool {
        switch relation {
        case "=": value == one
        case "!=": value != one
        case "<": value < one
        case "<=": value <= one
        case ">": value > one
        case ">=": value >= one
        case "IN": value == one || value == other
        case "BETWEEN": one <= value && value <= other
        case "STARTS_WITH": value.literal.hasPrefix(String(one.literal.dropLast()))
        default: !holds(value, String(relation.dropFirst("NOT ".count)), one, other)
        }
    }
}
