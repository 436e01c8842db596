import RaftoralTemporalMessages

/// Sends 3 updates at once, of which one breaks every workflow task that it comes with. A fourth one shows that the run continues.
final class UpdateScenario: Scenario {
    let client: ScenarioClient
    private let worker: ScenarioWorker
    /// The worker sends an invalid command, instead of reporting a failure.
    private let sendsInvalidCommand: Bool
    /// A signal comes during each task that breaks, so that each attempt is a first one.
    private let isBusy: Bool
    private var signalCount = 0

    private static let breaking = "breaking"
    private static let rule = "an update that breaks its task fails alone"

    init(_ client: ScenarioClient) {
        self.client = client
        worker = ScenarioWorker(client)
        sendsInvalidCommand = client.random.chance(perMille: 400)
        isBusy = client.random.chance(perMille: 500)
    }

    func begin() {
        client.start(client.name) { [unowned self] _ in
            // A late worker gets all updates with the first task.
            client.after(client.random.drawLogarithmic(1...500)) { [unowned self] in
                worker.begin { [unowned self] in take($0) }
            }
            client.after(client.random.drawLogarithmic(1...200)) { [unowned self] in sendUpdates() }
        }
    }

    private func sendUpdates() {
        client.expect(Self.rule, "the outcomes of 3 updates")
        let ids = ["one", "other", Self.breaking].shuffled(using: &client.random)
        var left = ids.count
        for id in ids {
            update(id) { [unowned self] in
                left -= 1
                guard left == 0 else { return }
                client.expect(Self.rule, "the outcome of a later update")
                update("later") { [unowned self] in client.terminateAndFinish(client.name) }
            }
        }
    }

    private func update(_ id: String, completion: @escaping () -> Void) {
        let request = Temporal.UpdateWorkflowExecutionRequest(
            namespace: "default", workflowExecution: .init(workflowID: client.name),
            waitPolicy: .init(lifecycleStage: .completed),
            request: .init(meta: .init(updateID: id), input: Temporal.Input(name: id).encoded()))
        let sentAt = client.now
        client.call(
            TemporalWorkflowServicePath.updateWorkflowExecution, request, Temporal.UpdateWorkflowExecutionResponse.self,
            waitSeconds: 8, expects: { $0.code == .failedPrecondition }
        ) { [unowned self] result in
            switch result {
            case .success(let response) where response.stage == .completed:
                if id == Self.breaking || response.outcome != Self.outcome(of: id) {
                    client.fail(Self.rule, "update '\(id)' has an outcome that no worker gave")
                }
                return completion()
            case .success: break
            case .failure where id == Self.breaking: return completion()
            case .failure(let status):
                // Any update is refused while the task fails, and is aborted when its own task times out after that.
                let mayHaveTimedOut =
                    client.now - sentAt > .milliseconds(UInt64(ScenarioClient.taskTimeoutMilliseconds)) / 10 * 9
                if !status.message.hasSuffix("in failed state."), !mayHaveTimedOut, client.isCalm {
                    client.fail(Self.rule, "update '\(id)' has failed too: \(status)")
                }
            }
            client.after(300) { [unowned self] in update(id, completion: completion) }
        }
    }

    // MARK: - The worker

    private func take(_ task: ScenarioWorker.WorkflowTask) {
        client.after(client.random.draw(10...200)) { [unowned self] in
            guard task.messages.contains(where: { $0.protocolInstanceID == Self.breaking }) else {
                var request = task.completion()
                request.messages = task.messages.flatMap(Self.answers)
                request.returnNewWorkflowTask = client.random.chance(perMille: 500)
                return worker.complete(request)
            }
            guard isBusy else { return spoil(task) }
            signalCount += 1
            client.signal("news-\(signalCount)") { [unowned self] _ in spoil(task) }
        }
    }

    private func spoil(_ task: ScenarioWorker.WorkflowTask) {
        guard sendsInvalidCommand else { return worker.fail(task) }
        worker.complete(task.completion([.startTimerCommandAttributes(.init())]), mayBeRefused: true)
    }

    static func outcome(of id: String) -> [UInt8] {
        Temporal.Outcome(value: .success(Temporal.payloads(text: id))).encoded()
    }

    static func answers(to asked: Temporal.Message) -> [Temporal.Message] {
        let id = asked.protocolInstanceID
        let bodies = [
            ("Acceptance", Temporal.Acceptance(acceptedRequestMessageID: asked.id).encoded()),
            ("Response", Temporal.Response(meta: .init(updateID: id), outcome: outcome(of: id)).encoded()),
        ]
        return bodies.map { type, body in
            Temporal.Message(
                id: "\(id)/\(type)", protocolInstanceID: id,
                body: Temporal.AnyValue(typeUrl: "type.googleapis.com/temporal.api.update.v1.\(type)", value: body))
        }
    }
}
