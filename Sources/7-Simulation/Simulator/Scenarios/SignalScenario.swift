import RaftoralBase
import RaftoralTemporalMessages

/// A client and another workflow signal a run faster than its worker answers. The run continues as new after a burst of further signals.
/// The client repeats the burst, and the second run ends.
final class SignalScenario: Scenario {
    let client: ScenarioClient
    private let worker: ScenarioWorker
    private let senderWorker: ScenarioWorker
    private let sender: String
    private var runs: [String] = []
    /// So many runs of the chain may end.
    private var endingCount = 0
    private var acknowledged: Set<String> = []
    private var sentCount = (client: 0, workflow: 0)
    private var openCount = 0
    private var hasEnded = false

    /// More than a successor knows in any case.
    private static let burst = (1...18).map { "burst-\($0)" }
    /// Of each of the two steady senders: a run may wait long for its worker.
    private static let sentCountMax = 40
    private static let rule = "a run ends under steady signals"

    init(_ client: ScenarioClient) {
        self.client = client
        sender = client.name + "-sender"
        worker = ScenarioWorker(client)
        senderWorker = ScenarioWorker(client, queue: sender)
    }

    func begin() {
        client.start(client.name) { [unowned self] run in
            runs = [run]
            client.start(sender, queue: sender) { [unowned self] _ in
                worker.begin { [unowned self] in take($0) }
                senderWorker.begin { [unowned self] in sendFromWorkflow($0) }
                sendSteadily()
                sendBurst()
            }
        }
    }

    // MARK: - Senders

    private func send(_ name: String, completion: @escaping () -> Void = {}) {
        openCount += 1
        client.signal(name) { [unowned self] isAcknowledged in
            openCount -= 1
            if isAcknowledged { acknowledged.insert(name) }
            completion()
        }
    }

    private func sendBurst() {
        client.expect("a refused signal is accepted later", "a burst of signals to run \(runs.count)")
        var left = Self.burst.count
        for name in Self.burst {
            send(name) { [unowned self] in
                left -= 1
                if left == 0 { endRun() }
            }
        }
    }

    private func endRun() {
        endingCount += 1
        client.expect(Self.rule, "the end of run \(endingCount)")
        send("end-\(endingCount)")
        awaitEnd(of: runs[endingCount - 1])
    }

    private func sendSteadily() {
        guard !hasEnded, sentCount.client < Self.sentCountMax else { return }
        if openCount < 3 {
            sentCount.client += 1
            send("client-\(sentCount.client)")
        }
        client.after(client.random.draw(100...300)) { [unowned self] in sendSteadily() }
    }

    /// The delivery of each signal brings the sender its next task.
    private func sendFromWorkflow(_ task: ScenarioWorker.WorkflowTask) {
        guard !hasEnded, sentCount.workflow < Self.sentCountMax else { return senderWorker.complete(task.completion()) }
        sentCount.workflow += 1
        var request = task.completion([
            .signalExternalWorkflowExecutionCommandAttributes(
                .init(execution: .init(workflowID: client.name), signalName: "workflow-\(sentCount.workflow)"))
        ])
        request.returnNewWorkflowTask = true
        client.after(client.random.draw(150...350)) { [unowned self, request] in senderWorker.complete(request) }
    }

    // MARK: - The receiver

    private func take(_ task: ScenarioWorker.WorkflowTask) {
        checkRefusedEnds(task.events)
        let isFirst = task.workflowExecution?.runID == runs[0]
        var request = task.completion()
        if endingCount >= (isFirst ? 1 : 2) {
            request = task.completion([
                isFirst
                    ? .continueAsNewWorkflowExecutionCommandAttributes(.init())
                    : .completeWorkflowExecutionCommandAttributes(.init())
            ])
        }
        request.returnNewWorkflowTask = client.random.chance(perMille: 700)
        client.after(client.random.draw(200...400)) { [unowned self, request] in worker.complete(request) }
    }

    /// The task after a refused end keeps signals out. It may time out, but its end is not refused.
    private func checkRefusedEnds(_ events: [Temporal.HistoryEvent]) {
        var wasRefused = false
        for event in events {
            switch event.attributes {
            case .workflowTaskFailedEventAttributes(let failure):
                let isRefused = failure.cause == .unhandledCommand
                if wasRefused, isRefused { client.fail(Self.rule, "event \(event.eventID) refuses the end again") }
                wasRefused = isRefused
            case .workflowTaskTimedOutEventAttributes, .workflowTaskCompletedEventAttributes: wasRefused = false
            default: continue
            }
        }
    }

    private func awaitEnd(of run: String) {
        let request = Temporal.GetWorkflowExecutionHistoryRequest(
            namespace: "default", execution: .init(workflowID: client.name, runID: run), waitNewEvent: true,
            historyEventFilterType: .closeEvent)
        client.call(
            TemporalWorkflowServicePath.getWorkflowExecutionHistory, request,
            Temporal.GetWorkflowExecutionHistoryResponse.self, waitSeconds: 8
        ) { [unowned self] result in
            switch Temporal.events(of: (try? result.get())?.history ?? []).last?.attributes {
            case nil: awaitEnd(of: run)
            case .workflowExecutionContinuedAsNewEventAttributes(let end):
                runs.append(end.newExecutionRunID)
                sendBurst()
            default:
                hasEnded = true
                client.expect("liveness", "the histories")
                client.terminate(sender) { [unowned self] in readHistories() }
            }
        }
    }

    // MARK: - The histories

    private func readHistories() {
        read(sender, run: "") { [unowned self] sent in
            read(client.name, run: runs[0]) { [unowned self] first in
                read(client.name, run: runs[runs.count - 1]) { [unowned self] second in
                    check(first + second, delivered: Self.deliveredSignals(sent))
                    client.finish()
                }
            }
        }
    }

    private func read(_ id: String, run: String, completion: @escaping ([Temporal.HistoryEvent]) -> Void) {
        client.connection.readHistory(of: .init(workflowID: id, runID: run)) { [unowned self] result in
            switch result {
            case .success(let history): completion(Temporal.events(of: history))
            case .failure(let status): client.fail("nothing acknowledged is lost", "history of \(id): \(status)")
            }
        }
    }

    private static func deliveredSignals(_ events: [Temporal.HistoryEvent]) -> [String] {
        var names: [Int64: String] = [:]
        return events.compactMap { event -> String? in
            switch event.attributes {
            case .signalExternalWorkflowExecutionInitiatedEventAttributes(let signal):
                names[event.eventID] = signal.signalName
                return nil
            case .externalWorkflowExecutionSignaledEventAttributes(let done): return names[done.initiatedEventID]
            default: return nil
            }
        }
    }

    /// Request ids are kept by the cluster's time, which events have too.
    private func check(_ events: [Temporal.HistoryEvent], delivered: [String]) {
        let keptMilliseconds = Int64(WorkflowLimits().rememberedRequestMilliseconds)
        var times: [String: Int64] = [:]
        for event in events {
            guard let name = event.signalName, let time = event.eventTime?.milliseconds else { continue }
            if let earlier = times.updateValue(time, forKey: name), time - earlier <= keptMilliseconds {
                client.fail("a signal counts once, across runs", "\(name) counts again after \(time - earlier) ms")
            }
        }
        if let lost = (acknowledged.sorted() + delivered).first(where: { times[$0] == nil }) {
            client.fail("nothing acknowledged is lost", "the signal \(lost) is in no history")
        }
    }
}
