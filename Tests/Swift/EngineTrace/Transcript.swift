import RaftoralBase
import RaftoralEngineMessages
import RaftoralProtobuf
import RaftoralTemporalMessages

/// Tells what each entry has changed, and gives runs and tasks the names by which scripts refer to them.
final class Transcript {
    private struct KnownRun {
        /// The workflow id, followed by `#2` for its second run.
        let name: String
        let workflowID: String
        let runID: String
        var eventCount: Int64 = 0
        var wait = ""
    }

    private let engine: TracedEngine
    private var printer = Printer()
    private var runs: [LogIndex: KnownRun] = [:]
    /// In the order in which they were handed out. `w` names a workflow task, and `w/a` an attempt of an activity.
    private var tokens: [(task: String, token: TaskToken)] = []
    private var records: [String: Printer.Fields] = [:]
    private var deadline: Int64?
    /// By their names in the script. They stay known after the end of their operations.
    var callbackTokens: [String: String] = [:] {
        didSet { for (name, token) in callbackTokens { printer.aliases[token] = name } }
    }

    init(_ engine: TracedEngine) {
        self.engine = engine
        _ = changedRecords()
    }

    // MARK: - Names

    /// `w` is the newest run of the workflow id, and `w#1` the first.
    func run(named name: String) throws -> (index: LogIndex, runID: String) {
        let parts = name.split(separator: "#")
        let all = runs.filter { $0.value.workflowID == parts.first ?? "" }.sorted { $0.key < $1.key }
        let number = parts.count > 1 ? Int(parts[1]) ?? 0 : all.count
        guard all.indices.contains(number - 1) else { throw ScriptError("there is no run '\(name)'") }
        return (all[number - 1].key, all[number - 1].value.runID)
    }

    /// `w/a` is the token that was handed out last for the task, and `w/a~1` the one before it.
    func token(named name: String) throws -> TaskToken {
        let parts = name.split(separator: "~")
        let path = parts[0].split(separator: "/")
        let run = try run(named: String(path[0])).index
        let own = tokens.filter { $0.token.run == run && $0.task == path.dropFirst().joined() }
        guard let found = own.dropLast(parts.count > 1 ? Int(parts[1]) ?? 0 : 0).last else {
            throw ScriptError("the task '\(name)' was not handed out")
        }
        return found.token
    }

    func note(_ handedOut: [TaskToken]) {
        for token in handedOut where !tokens.contains(where: { $0.token == token }) {
            let activity = engine.run(token.run)?.state.activities.first {
                $0.scheduledEventID == token.scheduledEventID
            }
            tokens.append((activity?.attributes.activityID ?? "", token))
        }
    }

    // MARK: - Lines

    func lines(for outcome: TracedEngine.Outcome) -> [String] {
        let changed = outcome.changedRuns.map { (index: $0, run: engine.run($0)) }
        for case (let index, let run?) in changed where runs[index] == nil { name(run.state, index) }
        note(outcome.tokens)
        let effects = outcome.effects.map(describe).joined(separator: " ")
        var lines = [describe(outcome.result) + (effects.isEmpty ? "" : " -> " + effects)]
        for (index, run) in changed { lines += self.lines(for: run, index) }
        lines += changedRecords()
        if deadline != engine.nextDeadlineMilliseconds {
            deadline = engine.nextDeadlineMilliseconds
            lines.append("next deadline: \(deadline.map(seconds) ?? "none")")
        }
        return lines
    }

    /// The named fields of the run's stored state.
    func lines(showing names: [String], of name: String) throws -> [String] {
        guard let state = engine.run(try run(named: name).index)?.state else { return ["gone"] }
        if let wrong = names.first(where: { Shape(ExecutionState.self).path(to: $0)?.count != 1 }) {
            throw ScriptError("a run has no field '\(wrong)'")
        }
        let lines = printer.fields(of: state).filter { names.contains($0.name) }.map { Printer.joined([$0]) }
        return lines.isEmpty ? ["nothing"] : lines
    }

    private func name(_ state: ExecutionState, _ index: LogIndex) {
        // A slash in a name introduces a task, so a call has the name of its own id, and a state that of its key.
        let whole = state.request.workflowID
        let id = whole.hasPrefix(ObjectID.prefix) ? String(whole.split(separator: "/").last ?? "") : whole
        let number = runs.values.count { $0.workflowID == id } + 1
        runs[index] = KnownRun(name: number == 1 ? id : "\(id)#\(number)", workflowID: id, runID: state.runID)
        printer.aliases[state.runID] = "$\(id)#\(number)"
    }

    private func lines(for run: TracedEngine.Run?, _ index: LogIndex) -> [String] {
        guard let run, let known = runs[index] else { return ["\(describe(index)) is gone"] }
        var lines = (known.eventCount..<max(known.eventCount, run.eventCount)).map { before in
            "\(known.name) \(before + 1) " + (run.event(before + 1).map(describe(event:)) ?? "is missing")
        }
        var wait = "is \(run.state.status)"
        if let (kind, fields) = run.wait {
            wait = (["waits: \(kind)"] + fields.map { "\($0.name)=\(printer.text($0.text))" }).joined(separator: " ")
        }
        if wait != known.wait { lines.append("\(known.name) \(wait)") }
        runs[index]?.eventCount = run.eventCount
        runs[index]?.wait = wait
        return lines
    }

    /// The three events of a workflow task are frequent, so they are shown without the ids that link them.
    private func describe(event: Temporal.HistoryEvent) -> String {
        let fields = printer.fields(of: event)
        let type = fields.first { $0.name == "event_type" }?.text ?? "unspecified"
        var words = fields.filter { $0.name.hasSuffix("_attributes") }.flatMap { field in
            (field.text.first == "{" ? field.text.dropFirst().dropLast() : field.text[...]).split(separator: " ")
        }
        if type.hasPrefix("workflow_task") {
            words.removeAll { $0.hasPrefix("scheduled_event_id=") || $0.hasPrefix("started_event_id=") }
            words.removeAll { $0 == "start_to_close_timeout=10s" }
        }
        let links = fields.filter { $0.name == "links" }.map { "link=" + $0.text }
        return ([type] + words.map(String.init) + links).joined(separator: " ")
    }

    /// A line for each record that has changed, with the fields that differ. `-name` says that a field is empty now.
    private func changedRecords() -> [String] {
        var present: [(name: String, fields: Printer.Fields)] = []
        for (name, message) in engine.records { present.append((name, printer.fields(of: message))) }
        var lines = records.keys.sorted().filter { name in !present.contains { $0.name == name } }.map {
            "\($0) is gone"
        }
        for (name, new) in present {
            let old = records[name] ?? []
            let added = new.filter { field in !old.contains { $0 == field } }
            let emptied = Set(old.map(\.name)).subtracting(added.map(\.name)).filter { name in
                let isNamed = { (field: (name: String, text: String)) in field.name == name }
                return new.count(where: isNamed) < old.count(where: isNamed)
            }
            let words = added.map { Printer.joined([$0]) } + emptied.sorted().map { "-" + $0 }
            if !words.isEmpty { lines.append("\(name): " + words.joined(separator: " ")) }
        }
        records = Dictionary(present.map { ($0.name, $0.fields) }) { $1 }
        return lines
    }

    /// A result or an effect, without the values that are nil, false or empty.
    private func describe(_ value: Any) -> String {
        switch value {
        case let token as TaskToken:
            let task = tokens.first { $0.token == token }?.task ?? "?"
            return "task:" + describe(token.run) + (task.isEmpty ? "" : "/" + task)
        case let index as LogIndex: return runs[index]?.name ?? "entry:\(index.rawValue)"
        case let id as RunID: return describe(id.index)
        case let text as String: return text.isEmpty ? "" : printer.aliases[text] ?? "\"\(text)\""
        case let flag as Bool: return flag ? "true" : ""
        case let bytes as [UInt8]: return bytes.isEmpty ? "" : printer.text(bytes[...], named: "failure")
        case let message as any ProtobufMessage: return "{\(printer.text(message))}"
        default: break
        }
        let mirror = Mirror(reflecting: value)
        let parts = mirror.children.map { (label: $0.label ?? ".", text: describe($0.value)) }.filter { $0.text != "" }
        switch mirror.displayStyle {
        case .optional: return parts.first?.text ?? ""
        case .collection, .dictionary: return parts.isEmpty ? "" : "[\(parts.map(\.text).joined(separator: ", "))]"
        case .tuple:
            return parts.map { $0.label.first == "." ? $0.text : "\($0.label): \($0.text)" }.joined(separator: ", ")
        case .enum where !mirror.children.isEmpty:
            return (mirror.children.first?.label ?? "") + (parts.first.map { "(\($0.text))" } ?? "")
        default: return "\(value)"
        }
    }
}
