import RaftoralAuditor
import RaftoralBase
import RaftoralProtobuf
import RaftoralTemporalMessages

/// Repeats requests to a durable function under their ids, and sends others under the same ids.
struct IDExercise {
    let client: Exercise

    private static let id = "order"
    private static let objectClass = "Account"

    /// Signals and updates meet the run that has the first request, its successors, and the ended function.
    func playMessages() async throws {
        serve()
        var model = IDModel()
        var runIDs = [try await client.send(start(input: "first", requestID: "start")).runID]
        for order in ["continue", "continue", "end"] {
            let runID = runIDs[runIDs.count - 1]
            for _ in 0..<5 {
                let request = IDModel.Request(
                    isUpdate: client.pick(true, false), id: "payment-\(client.random.draw(1...4))",
                    name: client.pick("pay", "pay", "pay", "refund"), value: client.pick("5", "5", "7"))
                try await send(request, expecting: model.take(request, in: runID))
            }
            let last = IDModel.Request(isUpdate: false, id: "\(order)-\(runIDs.count)", name: order, value: "")
            try await send(last, expecting: model.take(last, in: runID))
            if let next = try await awaitEnd(of: runID) { runIDs.append(next) }
        }
        for first in model.requests.suffix(4) {
            let request = IDModel.Request(
                isUpdate: first.isUpdate, id: first.id, name: first.name, value: client.pick(first.value, "other"))
            try await send(request, expecting: model.take(request, in: ""))
        }
        var events: [Temporal.HistoryEvent] = []
        for runID in runIDs { events += try await history(of: Self.id, runID: runID) }
        try client.expect("the requests that have acted", IDModel.requests(in: events), is: model.requests)
    }

    /// Starts meet the first run, its successor and the ended function. Calls of an object come from clients and from workflows.
    func playStarts() async throws {
        serve()
        var runID = try await client.send(start(input: "first", requestID: "start")).runID
        try client.require(await seed(of: runID)?.isEmpty == false, "a plain start has no seed")
        try await repeatStart("open")
        for order in ["continue", "end"] {
            try await send(IDModel.Request(isUpdate: false, id: order, name: order, value: ""), expecting: .acts)
            runID = try await awaitEnd(of: runID) ?? runID
            try await repeatStart(order)
        }
        var reuse = start(input: "second", requestID: "reuse")
        reuse.workflowIDReusePolicy = .allowDuplicate
        let second = try await client.send(reuse).runID
        try client.require(second != runID, "a start that reuses the id has found the ended run")
        try client.expect("the seed of a start that reuses the id", await seed(of: second), is: "")
        try await playCalls()
        try await playDeletion()
    }

    /// The id of a deleted function stays taken, also after its rows are gone, until a start reuses it.
    private func playDeletion() async throws {
        var request = start(input: "first", requestID: "before the deletion")
        request.workflowID = "deleted"
        let run = Temporal.WorkflowExecution(workflowID: "deleted", runID: try await client.send(request).runID)
        try await client.send(
            Temporal.DeleteWorkflowExecutionRequest(namespace: client.namespace, workflowExecution: run),
            unless: .notFound)
        request.requestID = "after the deletion"
        let answer = try await client.send(request, unless: .alreadyExists)
        try client.require(answer == nil, "a start has taken the id of a deleted function")
        request.requestID = "reuse after the deletion"
        request.workflowIDReusePolicy = .allowDuplicate
        let runID = try await client.send(request).runID
        try client.require(runID != run.runID, "a start that reuses the id has found the deleted run")
    }

    private func repeatStart(_ phase: String) async throws {
        for (number, input) in ["first", "other", "first"].enumerated() {
            var request = start(input: input, requestID: "\(phase)-\(number)")
            if number == 2 { request.workflowType = .init(name: client.pick(client.name, "other")) }
            let isSame = input == "first" && request.workflowType?.name == client.name
            let answer = try await client.send(request, unless: .alreadyExists)
            try client.expect(
                "whether start \(request.requestID) begins a run", answer?.started, is: isSame ? false : nil)
        }
    }

    private func playCalls() async throws {
        try await client.send(call("withdraw 5", requestID: "call"))
        for number in 1...4 {
            let text = client.pick("withdraw 5", "withdraw 5", "withdraw 7", "refund 5")
            var isJoined: Bool
            if client.pick(true, false) {
                isJoined = try await client.send(call(text, requestID: "call-\(number)"), unless: .alreadyExists) != nil
            } else {
                var caller = client.startRequest("caller-\(number)")
                caller.input = Temporal.payloads(text: text)
                caller.workflowIDReusePolicy = .rejectDuplicate
                try await client.send(caller)
                isJoined = false
                try await client.wait(for: "the start of a call") {
                    let events = try await history(of: caller.workflowID)
                    isJoined = events.has(.childWorkflowExecutionStarted)
                    return isJoined || events.has(.startChildWorkflowExecutionFailed)
                }
            }
            try client.expect("whether the call '\(text)' joins 'withdraw 5'", isJoined, is: text == "withdraw 5")
        }
    }

    // MARK: - Calls

    private func start(input: String, requestID: String) -> Temporal.StartWorkflowExecutionRequest {
        var request = client.startRequest(Self.id)
        request.input = Temporal.payloads(text: input)
        request.requestID = requestID
        request.header = FunctionCode.header.setting(header: Auditor.seedHeader)
        return request
    }

    /// - Parameter text: the method and its argument.
    private func call(_ text: String, requestID: String) -> Temporal.StartWorkflowExecutionRequest {
        var request = client.startRequest(ObjectID(className: Self.objectClass, key: "k").workflowID(ofCall: "pay"))
        request.workflowType = .init(name: Self.objectClass)
        request.input = text.split(separator: " ").flatMap { Temporal.payloads(text: String($0)) }
        request.requestID = requestID
        return request
    }

    private func send(_ request: IDModel.Request, expecting answer: IDModel.Answer) async throws {
        let run = Temporal.WorkflowExecution(workflowID: Self.id)
        let input = Temporal.payloads(text: request.value)
        let header = client.pick([], [UInt8]().setting(header: SDKName.chosenIDHeader))
        guard request.isUpdate else {
            let signal = Temporal.SignalWorkflowExecutionRequest(
                namespace: client.namespace, workflowExecution: run, signalName: request.name, input: input,
                requestID: request.id, header: header)
            let isRefused = try await client.send(signal, unless: .alreadyExists) == nil
            return try client.expect("the refusal of \(request)", isRefused, is: answer == .refused)
        }
        let update = Temporal.UpdateWorkflowExecutionRequest(
            namespace: client.namespace, workflowExecution: run,
            request: .init(
                meta: .init(updateID: request.id),
                input: Temporal.Input(header: header, name: request.name, args: input).encoded()))
        var response: Temporal.UpdateWorkflowExecutionResponse?
        try await client.wait(for: "the outcome of \(request)") {
            // Lost workflow tasks make a run refuse updates for a while.
            switch try await client.call(
                update, isExpected: { [.alreadyExists, .failedPrecondition].contains($0.code) })
            {
            case .success(let found):
                response = found
                return found.stage == .completed
            case .failure(let status): return status.code == .alreadyExists
            }
        }
        try client.expect("the refusal of \(request)", response == nil, is: answer == .refused)
        guard case .repeats(let runID) = answer else { return }
        try client.expect("the run that answers \(request)", response?.updateRef?.workflowExecution?.runID, is: runID)
    }

    /// Returns the id of the successor, if there is one.
    private func awaitEnd(of runID: String) async throws -> String? {
        try await client.wait(for: "the end of run \(runID)") {
            try await client.describe(Self.id, runID: runID)?.workflowExecutionInfo?.status != .running
        }
        let newest = try await client.describe(Self.id)?.workflowExecutionInfo?.execution?.runID
        return newest == runID ? nil : newest
    }

    private func history(of id: String, runID: String = "") async throws -> [Temporal.HistoryEvent] {
        var request = Temporal.GetWorkflowExecutionHistoryRequest(
            namespace: client.namespace, execution: .init(workflowID: id, runID: runID))
        var events: [Temporal.HistoryEvent] = []
        repeat {
            let page = try await client.send(request)
            events += Temporal.events(of: page.history)
            request.nextPageToken = page.nextPageToken
        } while !request.nextPageToken.isEmpty
        return events
    }

    private func seed(of runID: String) async throws -> String? {
        let first = try await history(of: Self.id, runID: runID).first
        guard case .workflowExecutionStartedEventAttributes(let start)? = first?.attributes else { return nil }
        return Auditor.seed(in: start.header)
    }

    // MARK: - The worker

    private func serve() {
        client.serveWorkflows(key: FunctionCode.workerKey) { id, task in
            var completion = task.completion(commands(of: id, task.events))
            completion.sdkMetadata = FunctionCode.metadata
            completion.messages = task.messages.flatMap { message -> [Temporal.Message] in
                let id = message.protocolInstanceID
                let acceptance = Temporal.Acceptance(
                    acceptedRequestMessageID: message.id, acceptedRequest: message.body?.value ?? [])
                let response = Temporal.Response(
                    meta: .init(updateID: id), outcome: Temporal.Outcome(value: .success([])).encoded())
                return [
                    WorkflowCode.message("Acceptance", acceptance.encoded(), of: id),
                    WorkflowCode.message("Response", response.encoded(), of: id),
                ]
            }
            return completion
        }
    }

    private func commands(of id: String, _ events: [Temporal.HistoryEvent]) -> [Temporal.Command.Attributes] {
        let completion = Temporal.Command.Attributes.completeWorkflowExecutionCommandAttributes(.init())
        if id == Self.id {
            let names = events.compactMap(\.signalName)
            if names.contains("end") { return [completion] }
            let next = Temporal.ContinueAsNewWorkflowExecutionCommandAttributes(input: Temporal.payloads(text: "other"))
            return names.contains("continue") ? [.continueAsNewWorkflowExecutionCommandAttributes(next)] : []
        }
        guard id.hasPrefix("caller-") else { return [completion] }
        guard !events.has(.startChildWorkflowExecutionInitiated),
            case .workflowExecutionStartedEventAttributes(let start)? = events.first?.attributes
        else { return [] }
        let call = call(Temporal.text(of: start.input), requestID: "")
        let child = Temporal.StartChildWorkflowExecutionCommandAttributes(
            workflowID: call.workflowID, workflowType: call.workflowType, taskQueue: call.taskQueue, input: call.input,
            parentClosePolicy: .abandon)
        return [.startChildWorkflowExecutionCommandAttributes(child)]
    }
}
