import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralTemporalMessages

/// The code of every workflow of a plan, and of `WorkerLoad`. Its state follows from the events of its run, and it obeys the orders in them.
struct WorkflowCode {
    typealias Command = Temporal.Command.Attributes

    static let queue = "work"
    static let unknownQuery = "no such query"
    static let taskTimeout = Temporal.Duration(seconds: 3)

    private(set) var eventCount: Int64 = 0
    private(set) var digest = HistoryDigest()
    private(set) var signals: [String] = []
    /// The updates that a reset has put into the history, and that the code has not accepted yet.
    private var admitted: [(request: Temporal.Request, eventID: Int64)] = []
    /// The updates that it has accepted, and not completed.
    private var lingering: [String] = []
    private var start = Temporal.WorkflowExecutionStartedEventAttributes()
    /// Those that no completed workflow task has seen.
    private var orders: [[String]] = []
    private var ending: String?
    private var openSteps: [Temporal.HistoryEvent] = []
    private var withdrawn: Set<Int64> = []
    private var hasStumbled = false
    private var race: Race.Kind?
    /// The last signal had the order `rest`.
    private var rests = false

    /// The worker fails or drops this task on purpose.
    var stumbles: Bool { !hasStumbled && orders.contains(["sample", "stumble"]) }

    /// Its tasks take so long that calls arrive during each of them.
    var isSlow: Bool { [.signals, .updates, .queries].contains(race) }
    var neglectsStickyQueue: Bool { race == .stickyQueue }
    /// It asks for the next task at once, as during a local activity.
    var forcesTask: Bool { race == .queries && !rests && ending == nil && eventCount < Self.busyEventCountMax }

    /// So many events take longer than a query may. Then the run rests, even if its client is gone.
    private static let busyEventCountMax: Int64 = 150

    static func neglectedQueue(of workflowID: String) -> Temporal.StickyExecutionAttributes {
        .init(
            workerTaskQueue: .init(name: "\(workflowID)-sticky", kind: .sticky, normalName: queue),
            scheduleToStartTimeout: .init(milliseconds: 500))
    }

    /// The order of an update that no task survives.
    static func breakingOrder(in messages: [Temporal.Message]) -> [String]? {
        messages.compactMap { try? Temporal.Request(decoding: $0.body?.value ?? []) }.flatMap { orders(in: $0) }
            .first { $0[0] == "break" }
    }

    private static let endings = ["finish", "complete", "fail", "continue", "cancel"]

    /// A text is a tag, and then orders with commas between them.
    static func orders(in payloads: [UInt8]) -> [[String]] {
        Temporal.text(of: payloads).drop { $0 != " " }.split(separator: ",").flatMap { order -> [[String]] in
            let words = order.split(separator: " ").map(String.init)
            return words == ["work"] ? [["step", "plain"], ["finish"]] : words.isEmpty ? [] : [words]
        }
    }

    static func orders(in update: Temporal.Request) -> [[String]] {
        orders(in: (try? Temporal.Input(decoding: update.input))?.args ?? [])
    }

    mutating func apply(_ event: Temporal.HistoryEvent) {
        eventCount = event.eventID
        digest.add(event)
        if event.beginsStep { openSteps.append(event) }
        if let ended = event.endedEventID, let place = openSteps.firstIndex(where: { $0.eventID == ended }) {
            if case .activityTaskScheduledEventAttributes(let step) = openSteps.remove(at: place).attributes,
                step.activityType?.name == "doomed", event.eventType == .activityTaskFailed
            {
                take([["fail"]])
            }
        }
        switch event.attributes {
        case .workflowExecutionStartedEventAttributes(let attributes):
            start = attributes
            race = Race.Kind.allCases.first { $0.workflowType == attributes.workflowType?.name }
            take(Self.orders(in: attributes.input))
        case .workflowExecutionSignaledEventAttributes(let signal) where !event.isStreamBatch:
            signals.append(signal.signalName)
            let new = Self.orders(in: signal.input)
            rests = new == [["rest"]]
            take(new)
        case .workflowExecutionUpdateAdmittedEventAttributes(let update):
            if let request = try? Temporal.Request(decoding: update.request) {
                admitted.append((request, event.eventID))
            }
        case .workflowExecutionUpdateAcceptedEventAttributes(let update):
            admitted.removeAll { $0.request.meta?.updateID == update.protocolInstanceID }
            lingering.append(update.protocolInstanceID)
            let request = (try? Temporal.Request(decoding: update.acceptedRequest)) ?? .init()
            take(Self.orders(in: request).filter { Self.endings.contains($0[0]) })
        case .workflowExecutionUpdateCompletedEventAttributes(let update):
            lingering.removeAll { $0 == update.meta?.updateID }
        case .nexusOperationCancelRequestedEventAttributes(let request): withdrawn.insert(request.scheduledEventID)
        case .workflowExecutionCancelRequestedEventAttributes: take([["withdraw"], ["cancel"]])
        case .activityTaskCancelRequestedEventAttributes(let request): withdrawn.insert(request.scheduledEventID)
        case .workflowTaskCompletedEventAttributes: orders = []
        case .workflowTaskFailedEventAttributes, .workflowTaskTimedOutEventAttributes: hasStumbled = true
        default: break
        }
    }

    /// Orders begin their steps at once. This gives the decisions after a result something to begin, too.
    mutating func addNextStep() {
        guard start.workflowType?.name.hasPrefix("ordered") == true, ending == nil,
            !start.workflowID.hasPrefix(Predictions.samplePrefix)
        else { return }
        take([["marker"], ["step", "plain"]])
    }

    private mutating func take(_ new: [[String]]) {
        for order in new {
            if !Self.endings.contains(order[0]) {
                orders.append(order)
            } else if ending == nil || ending == "finish" {
                ending = order[0]
            }
        }
    }

    /// Accepts or rejects each update, completes all but the new ones that linger, and returns those answers.
    mutating func accept(_ messages: [Temporal.Message]) -> [Temporal.Message] {
        var updates = admitted
        for message in messages
        where !updates.contains(where: { $0.request.meta?.updateID == message.protocolInstanceID }) {
            guard let request = try? Temporal.Request(decoding: message.body?.value ?? []) else { continue }
            let eventID: Int64 = if case .eventID(let id) = message.sequencingID { id } else { 0 }
            updates.append((request, eventID))
        }
        return lingering.map { Self.completion(of: .init(meta: .init(updateID: $0))) }
            + updates.flatMap { request, eventID -> [Temporal.Message] in
                take(Self.orders(in: request))
                let id = request.meta?.updateID ?? ""
                if Self.orders(in: request) == [["sample", "rejected"]],
                    case .failure(let failure) = Self.outcome(of: request).value
                {
                    let rejection = Temporal.Rejection(rejectedRequestMessageID: "\(id)/request", failure: failure)
                    return [Self.message("Rejection", rejection.encoded(), of: id)]
                }
                let acceptance = Temporal.Acceptance(
                    acceptedRequestMessageID: "\(id)/request", acceptedRequestSequencingEventID: eventID,
                    acceptedRequest: request.encoded())
                let lingers = Self.orders(in: request).contains(["linger"])
                return [Self.message("Acceptance", acceptance.encoded(), of: id)]
                    + (lingers ? [] : [Self.completion(of: request)])
            }
    }

    /// A failure repeats the request, so that its client sees what the worker has got.
    static func outcome(of update: Temporal.Request) -> Temporal.Outcome {
        let id = update.meta?.updateID ?? ""
        guard ["rejected", "failed"].contains(orders(in: update).first?.last) else {
            return .init(value: .success(Temporal.payloads(text: id)))
        }
        let failure = Temporal.Failure(
            message: id, source: update.meta?.identity ?? "",
            failureInfo: .applicationFailureInfo(.init(details: echo(of: update.input))))
        return .init(value: .failure(failure.encoded()))
    }

    static func echo(of bytes: [UInt8]) -> [UInt8] { Temporal.Payloads(payloads: [.init(data: bytes)]).encoded() }

    func answer(_ query: [UInt8], in runID: String) -> Temporal.WorkflowQueryResult {
        switch (try? Temporal.WorkflowQuery(decoding: query))?.queryType {
        case "echo": .init(resultType: .answered, answer: Self.echo(of: query))
        case "unknown": .init(resultType: .failed, errorMessage: Array(Self.unknownQuery.utf8))
        default:
            .init(resultType: .answered, answer: Temporal.payloads(text: ([runID] + signals).joined(separator: " ")))
        }
    }

    private static func completion(of update: Temporal.Request) -> Temporal.Message {
        let (updateID, outcome) = (update.meta?.updateID ?? "", outcome(of: update))
        let response = Temporal.Response(meta: .init(updateID: updateID), outcome: outcome.encoded())
        return message("Response", response.encoded(), of: updateID)
    }

    static func message(_ type: String, _ body: [UInt8], of updateID: String) -> Temporal.Message {
        .init(
            id: "\(updateID)/\(type)", protocolInstanceID: updateID,
            body: .init(typeUrl: "type.googleapis.com/temporal.api.update.v1.\(type)", value: body))
    }

    /// - Parameter tag: returns a new tag for each step.
    /// - Parameter repeatsCron: false after the last step of the plan, so that cron workflows start no more runs.
    func commands(of workflowID: String, repeatsCron: Bool, tag: () -> String) -> [Command] {
        // A run may have only so many operations open, and a task with more would fail without end.
        let isCrowded = openSteps.count + orders.count > 25
        var commands = orders.filter { !isCrowded || $0[0] != "operation" }.flatMap {
            self.commands(for: $0, of: workflowID, tag)
        }
        let isBusy = !openSteps.isEmpty || !commands.isEmpty
        if orders.contains(["withdraw"]) { commands += withdrawals }
        guard repeatsCron || start.cronSchedule.isEmpty else { return commands }
        switch ending {
        case "finish" where !isBusy, "complete":
            let result = Temporal.payloads(text: "\(workflowID) \(signals.count)")
            commands.append(.completeWorkflowExecutionCommandAttributes(.init(result: result)))
        // A repair may need consent to repeat a step that was open.
        case "fail" where race != .repairs || !isBusy:
            let failure = Temporal.Failure(message: "no luck", failureInfo: .applicationFailureInfo(.init()))
            commands.append(.failWorkflowExecutionCommandAttributes(.init(failure: failure.encoded())))
        case "cancel": commands.append(.cancelWorkflowExecutionCommandAttributes(.init()))
        case "continue":
            commands.append(
                .continueAsNewWorkflowExecutionCommandAttributes(
                    .init(workflowTaskTimeout: Self.taskTimeout, retryPolicy: start.retryPolicy)))
        default: break
        }
        guard workflowID.hasPrefix(Predictions.samplePrefix) else { return commands }
        return commands.map(SampleCode(start, salt: tag()).completing)
    }

    private var withdrawals: [Command] {
        openSteps.filter { !withdrawn.contains($0.eventID) }.compactMap { step in
            switch step.attributes {
            case .activityTaskScheduledEventAttributes:
                .requestCancelActivityTaskCommandAttributes(.init(scheduledEventID: step.eventID))
            case .nexusOperationScheduledEventAttributes:
                .requestCancelNexusOperationCommandAttributes(.init(scheduledEventID: step.eventID))
            case .timerStartedEventAttributes(let timer): .cancelTimerCommandAttributes(.init(timerID: timer.timerID))
            default: nil
            }
        }
    }

    private func commands(for order: [String], of workflowID: String, _ tag: () -> String) -> [Command] {
        let rest = { (place: Int) in order.dropFirst(place).joined(separator: " ") }
        let other = order.count > 1 ? order[1] : ""
        // An order for a workflow's own id would be refused, and its task would fail without end.
        if ["child", "tell", "askToCancel"].contains(order[0]), other == workflowID { return [] }
        switch order[0] {
        case "step", "outage": return [Self.activity(other, id: tag())]
        case "sample": return SampleCode(start, salt: tag()).commands(for: other, tag)
        case "steps": return (0..<3).map { _ in Self.activity("slow", id: tag()) }
        case "timer":
            let time = Temporal.Duration(milliseconds: Int64(other) ?? 1)
            return [.startTimerCommandAttributes(.init(timerID: tag(), startToFireTimeout: time))]
        case "child" where order.count > 2:
            let policy: Temporal.ParentClosePolicy =
                order[2] == "abandoning" ? .abandon : order[2] == "cancelling" ? .requestCancel : .terminate
            let child = Temporal.StartChildWorkflowExecutionCommandAttributes(
                workflowID: other, workflowType: start.workflowType, taskQueue: .init(name: Self.queue),
                input: Temporal.payloads(text: "\(tag()) \(rest(3))"), workflowTaskTimeout: Self.taskTimeout,
                parentClosePolicy: policy, retryPolicy: start.retryPolicy)
            return [.startChildWorkflowExecutionCommandAttributes(child)]
        case "operation":
            let operation = Temporal.ScheduleNexusOperationCommandAttributes(
                endpoint: Handler.endpointName(order), service: Handler.service, operation: "\(tag()) \(rest(1))",
                scheduleToCloseTimeout: order.contains("hurried") ? .init(milliseconds: 300) : nil)
            return [.scheduleNexusOperationCommandAttributes(operation)]
        case "linger": return commands(for: ["timer", "300"], of: workflowID, tag)
        case "tell":
            return ["idle", rest(2), "idle"].map {
                .signalExternalWorkflowExecutionCommandAttributes(
                    .init(
                        execution: .init(workflowID: other), signalName: tag(),
                        input: Temporal.payloads(text: "- \($0)")))
            }
        case "release":
            let signal = Temporal.SignalExternalWorkflowExecutionCommandAttributes(
                execution: .init(workflowID: other), signalName: tag(), input: Temporal.payloads(text: "- complete"),
                childWorkflowOnly: true)
            return [.signalExternalWorkflowExecutionCommandAttributes(signal)]
        case "askToCancel": return [.requestCancelExternalWorkflowExecutionCommandAttributes(.init(workflowID: other))]
        case "memo":
            let value = Temporal.Payload(metadata: Self.json, data: Array("\"\(tag())\"".utf8))
            return [
                .modifyWorkflowPropertiesCommandAttributes(
                    .init(upsertedMemo: .init(fields: ["note": value.encoded()])))
            ]
        case "attribute":
            let value = Temporal.Payload(metadata: Self.json, data: Array("\"\(tag())\"".utf8))
            let attributes = Temporal.SearchAttributes(indexedFields: ["Note": value])
            return [.upsertWorkflowSearchAttributesCommandAttributes(.init(searchAttributes: attributes))]
        case "marker": return [.recordMarkerCommandAttributes(.init(markerName: tag()))]
        default: return []
        }
    }

    private static let json = ["encoding": Array("json/plain".utf8)]

    static func retryPolicy(attempts: Int32) -> Temporal.RetryPolicy {
        .init(
            initialInterval: .init(milliseconds: 100), maximumInterval: .init(milliseconds: 500),
            maximumAttempts: attempts)
    }

    /// The types of activities that pause when their attempts are used up, and how many they have.
    static let pausingTypes: [String: Int32] = ["frail": 2, "brittle": 1]

    private static func activity(_ type: String, id: String) -> Command {
        var policy = retryPolicy(attempts: pausingTypes[type] ?? (type == "single" ? 1 : 0))
        if pausingTypes[type] != nil { policy.nonRetryableErrorTypes = [OnMaxAttempts.pause.errorType] }
        let timeout = type == "patient" ? LoadWorkflow.longTimeout : .init(seconds: 4)
        return .scheduleActivityTaskCommandAttributes(
            .init(
                activityID: id, activityType: .init(name: type), taskQueue: .init(name: queue),
                input: Temporal.payloads(text: id), startToCloseTimeout: timeout, retryPolicy: policy,
                requestEagerExecution: id.utf8.last.map { $0 % 3 == 0 } ?? false))
    }
}
