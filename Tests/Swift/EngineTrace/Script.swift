import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralProtobuf

/// Carries out the lines of one trace:
///
/// - `signal workflow_id=w signal_name=s`: a case of `ExecutionCommand`. A name finds the nearest field, also in an
///   inner message; a value without a name sets the first field. `in=shop` names the namespace.
/// - `swift checkpoint run_id=@w key=k`: a case of `WorkflowCommand`.
/// - `answer w start_timer={t start_to_fire_timeout=5s}`: a worker takes the workflow task of `w` and completes it.
///   `accept=u`, `reject=u` and `respond=u` are about the update `u`.
/// - `pass 5s`, `sleep 5s`: time passes, with and without a leader that proposes what is due. The clock begins at
///   1000 s.
/// - `show w activities`: prints fields of the run's stored state.
/// - `there start workflow_id=w`, `import_run w epoch=1 stage=saved`: a line for a second engine, and the import of its
///   run. `events=6` cuts the history, and `pieces=400` sends 400 bytes at a time.
/// - `rewind`: as after a restore, the log has lost its end. `restore` also holds the work until its release.
/// - `level 7`: the protocol level at which the trace begins.
///
/// `w` is the newest run of that workflow id, or the token of its workflow task. `w#1` is its first run, `w/a` the
/// token of its activity `a`, and `w/a~1` the token before that. `$w` is the run's UUID, and `$w/5` the callback token
/// of the Nexus operation of event 5.
final class Script {
    /// What a worker says of an update. `%` is the id of the update.
    private static let updateMessages = [
        "accept": ("Acceptance", "accepted_request_message_id=%/request"),
        "reject": ("Rejection", "failure=Failure{message=rejected}"),
        "respond": ("Response", "update_id=% outcome=Outcome{success=answer}"),
    ]
    /// A deadline that stays due after so many entries would keep a leader busy forever.
    private static let dueEntryCountMax = 100

    private let engine: TracedEngine
    private let transcript: Transcript
    private var now: Int64 = 1_000_000
    private var index: UInt64 = 0
    /// The cluster that imports read. Its indexes differ from those of this one, and so do its run ids.
    private var source: Script?

    init(_ engine: TracedEngine, level: UInt32) {
        engine.begin(level: level, at: now)
        (self.engine, transcript) = (engine, Transcript(engine))
    }

    func perform(_ line: String) throws -> [String] {
        var terms = try Term.list(line)
        let verb = terms.removeFirst().word
        let subject = terms.first?.word ?? ""
        switch verb {
        case "level": return []
        case "show": return try transcript.lines(showing: terms.dropFirst().map(\.word), of: subject)
        case "pass":
            guard let span = milliseconds(subject) else { throw ScriptError("'\(subject)' is no time such as 2s") }
            return try pass(until: now + span)
        case "sleep":
            now += milliseconds(subject) ?? 0
            return ["now \(seconds(now))"]
        case "rewind", "restore":
            index += 1
            engine.rewind(to: LogIndex(index), holdsWork: verb == "restore")
            return ["at entry \(index)"]
        case "answer":
            let isOut = try state(subject).workflowTask?.startedIndex ?? 0 > 0
            let format = try Term.list("sdk_format=\(try state(subject).sdkFormat)")
            if !isOut { _ = try apply("start_workflow_task", [terms[0]] + format, isQuiet: true) }
            return try apply("complete_workflow_task", terms)
        case "there":
            if source == nil {
                source = Script(try TracedEngine(), level: Version.protocolLevel)
                source?.index = 1_000
            }
            return Array(try source?.perform(String(line.dropFirst("there ".count))).prefix(1) ?? [])
        case "import_run": return try importRun(subject, Array(terms.dropFirst()))
        case "swift":
            let context = nextContext(&terms)
            let command: Command = try message([Term(name: subject, terms: Array(terms.dropFirst()))])
            return transcript.lines(for: engine.apply(command, context))
        default: return try apply(verb, terms)
        }
    }

    private func importRun(_ name: String, _ given: [Term]) throws -> [String] {
        guard let source else { throw ScriptError("no line has begun with 'there'") }
        let number = { (name: String) in given.first { $0.name == name }.flatMap { Int($0.word) } ?? 1 << 20 }
        var terms = given.filter { !["events", "pieces"].contains($0.name) }
        let command: ExecutionCommand = try message([
            Term(name: "import_run", terms: terms + Term.list("workflow_id=w"))
        ])
        guard case .importRun(let asked) = command else { return [] }
        let commands = try source.engine.export(
            source.transcript.run(named: name).index, as: asked, eventCount: number("events"),
            pieceByteCount: number("pieces"))
        return commands.flatMap { transcript.lines(for: engine.apply($0, nextContext(&terms), offers: [])) }
    }

    /// Plays the leader: stops at each deadline, and proposes what is due.
    private func pass(until end: Int64) throws -> [String] {
        var lines: [String] = []
        for _ in 0..<Self.dueEntryCountMax {
            now = max(now, min(end, engine.nextDeadlineMilliseconds ?? end))
            guard let (command, namespace) = engine.dueCommand(at: now, index: LogIndex(index + 1)) else {
                return lines + ["now \(seconds(now))"]
            }
            var terms = [Term(name: "in", word: namespace)]
            let entry = transcript.lines(for: engine.apply(command, nextContext(&terms), offers: []))
            lines += ["at \(seconds(now)): " + entry[0]] + entry.dropFirst()
        }
        throw ScriptError("something stays due at \(seconds(now))")
    }

    /// - Parameter isQuiet: the lines of the next entry tell of the events of this one.
    private func apply(_ verb: String, _ given: [Term], isQuiet: Bool = false) throws -> [String] {
        guard Shape(ExecutionCommand.self).path(to: verb)?.count == 1 else {
            throw ScriptError("no command is '\(verb)'")
        }
        var terms = try completed(given, of: verb)
        let context = nextContext(&terms)
        let offers: [TaskOffer] = try terms.filter { $0.name == "offer" }.map { try message($0.terms ?? []) }
        terms.removeAll { $0.name == "offer" }
        let outcome = engine.apply(try message([Term(name: verb, terms: terms)]), context, offers: offers)
        guard isQuiet else { return transcript.lines(for: outcome) }
        guard !outcome.tokens.isEmpty else { throw ScriptError("the task is not handed out: \(outcome.result)") }
        transcript.note(outcome.tokens)
        return []
    }

    /// Takes the terms that are about the entry: `in=NAMESPACE`, and `proposal=NUMBER` for one that may come twice.
    private func nextContext(_ terms: inout [Term]) -> ApplyContext {
        index += 1
        var context = ApplyContext(group: 1, index: LogIndex(index), timeMilliseconds: now)
        context.namespace = terms.first { $0.name == "in" }?.word ?? ""
        context.origin = terms.first { $0.name == "proposal" }.flatMap { UInt64($0.word) }.map {
            ProposalID(node: 1, incarnation: 1, sequence: $0)
        }
        terms.removeAll { ["in", "proposal"].contains($0.name) }
        return context
    }

    /// Adds what a poll knows of the task that it takes, and spells out the messages about updates.
    private func completed(_ terms: [Term], of verb: String) throws -> [Term] {
        let path = (terms.first?.word ?? "").split(separator: "/").map(String.init)
        var task: (eventID: Int64, attempt: Int32)?
        if verb == "start_workflow_task" {
            task = try state(path[0]).workflowTask.map { ($0.scheduledEventID, $0.attempt) }
        } else if verb == "start_activity" {
            task = try state(path[0]).activities.first { $0.attributes.activityID == path.last }
                .map { ($0.scheduledEventID, $0.attempt) }
        } else {
            return try terms.flatMap { term in
                guard let (type, body) = Self.updateMessages[term.name] else { return [term] }
                let text =
                    "messages={id=%/\(type) protocol_instance_id=% "
                    + "body={type_url=type.googleapis.com/temporal.api.update.v1.\(type) value=\(type){\(body)}}}"
                return try Term.list(text.replacingAll("%", with: term.word))
            }
        }
        let known = try Term.list(
            "run=\(path[0]) scheduled_event_id=\(task?.eventID ?? 0) attempt=\(task?.attempt ?? 0) identity=worker request_id=poll"
        )
        return known.filter { term in !terms.contains { $0.name == term.name } } + terms.dropFirst()
    }

    private func state(_ name: String) throws -> ExecutionState {
        guard let run = engine.run(try transcript.run(named: name).index) else { throw ScriptError("\(name) is gone") }
        return run.state
    }

    private func message<Message: ProtobufMessage>(_ terms: [Term]) throws -> Message {
        try Message(decoding: try Draft(Shape(Message.self), terms, index: index, resolve: resolve).encoded())
    }

    /// `$w` is the UUID of a run, `@w` its id in Raftoral's own API, and `$w/5` the callback token of the Nexus operation that its
    /// event 5 has scheduled.
    private func resolve(_ word: String, _ field: Shape.Field) throws -> String? {
        if field.shape?.name == "TaskToken" {
            let token = try transcript.token(named: word)
            return "run=\(token.run.rawValue) scheduled_event_id=\(token.scheduledEventID) "
                + "started_index=\(token.startedIndex.rawValue) workflow_hash=\(token.workflowHash) check=\(token.check)"
        }
        if field.name == "run", UInt64(word) == nil { return "\(try transcript.run(named: word).index.rawValue)" }
        guard field.shape == nil else { return nil }
        if word.first == "@" { return "1-\(try transcript.run(named: String(word.dropFirst())).index.rawValue)" }
        guard word.first == "$" else { return nil }
        let path = word.dropFirst().split(separator: "/").map(String.init)
        let (run, runID) = try transcript.run(named: path[0])
        guard path.count > 1 else { return runID }
        let state = try state(path[0])
        if let operation = state.operations.first(where: { "\($0.scheduledEventID)" == path[1] }) {
            let isStandalone = state.standalone != nil
            let reference = OperationReference(
                namespace: state.namespace, workflowID: isStandalone ? "" : state.request.workflowID,
                run: isStandalone ? run : 0, requestID: operation.scheduled.requestID)
            transcript.callbackTokens[word] = engine.callbackToken(for: reference)
        }
        guard let token = transcript.callbackTokens[word] else { throw ScriptError("there is no operation \(word)") }
        return token
    }
}
