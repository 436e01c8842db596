import RaftoralAuditor
import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages
import RaftoralTransport

/// An app with durable functions: its worker, and a client that starts functions and follows their histories, as the reader of a
/// stream does. It has a namespace of its own, so the other steps of a plan leave its runs alone.
final class App {
    private final class Invocation {
        var run: Temporal.WorkflowExecution
        var isRead = false

        init(_ id: String) { run = .init(workflowID: id) }
    }

    let rules: FunctionRules
    let worker: FunctionWorker
    private unowned let outside: Outside
    private let machine: ClientMachine
    private let channel: AppChannel
    private var random: SeededRandom
    private var invocations: [Invocation] = []

    private static let commentCount = 5
    /// Longer than all stages of a function together, with a retry.
    private static let patience = Nanoseconds.seconds(200)

    init(_ outside: Outside, _ network: SimulatedNetwork) {
        self.outside = outside
        random = outside.world.random("app")
        rules = FunctionRules(outside)
        worker = FunctionWorker(outside, rules, network)
        machine = ClientMachine("f2", network, seed: random.next())
        channel = AppChannel(outside, rules, machine.environment)
    }

    /// The functions whose end their caller has not seen.
    var openCount: Int { invocations.count { !$0.isRead } }

    func begin(shardCount: Int, _ caller: Caller) async {
        await caller.register(FunctionCode.namespace, shardCount: shardCount)
        worker.begin()
    }

    func end() {
        worker.end()
        machine.loop.crash(endWork: { _ in }, lastRites: channel.close)
    }

    /// Returns a test of whether the caller has seen the function's end.
    /// - Parameter isCommented: the run gets signals, which shift the ids of its events.
    @discardableResult
    func call(_ id: String, stages: String, isCommented: Bool = false) -> () -> Bool {
        let invocation = Invocation(id)
        invocations.append(invocation)
        machine.loop.run { [self] in
            while !invocation.isRead {
                let era = outside.era
                // A rewind may have taken the start, too.
                if let answer = try? await channel.insist(FunctionCode.start(id, stages: stages)).get() {
                    invocation.run.runID = answer.runID
                    invocation.isRead = await follow(invocation.run, since: era)
                }
                await channel.sleep(.seconds(1))
            }
        }
        if isCommented { machine.loop.run { await self.comment(on: id) } }
        return { invocation.isRead }
    }

    private func comment(on id: String) async {
        for number in 1...Self.commentCount {
            await channel.sleep(.milliseconds(random.draw(200...3_000)))
            await channel.insist(
                Temporal.SignalWorkflowExecutionRequest(
                    namespace: FunctionCode.namespace, workflowExecution: .init(workflowID: id), signalName: "comment",
                    requestID: "\(id)-\(number)"))
        }
    }

    /// Returns false if the reader has to start again.
    private func follow(_ run: Temporal.WorkflowExecution, since era: Int) async -> Bool {
        var request = Temporal.GetWorkflowExecutionHistoryRequest(
            namespace: FunctionCode.namespace, execution: run, waitNewEvent: true)
        var read: [Temporal.HistoryEvent] = []
        while true {
            let pageEra = outside.era
            switch await channel.send(request, as: .longPoll, timeout: .seconds(30)) {
            case .failure(let status) where status.isPassing: await channel.sleep(.seconds(1))
            case .failure(let status):
                if rules.hasNoRewind(since: era) {
                    outside.auditor.report(.readersSeeOneHistory, "the reader of \(run.workflowID) gets \(status)")
                }
                return false
            case .success(let page):
                read += Temporal.events(of: page.history)
                request.nextPageToken = page.nextPageToken
                guard page.nextPageToken.isEmpty else { continue }
                guard let stored = await history(of: run), rules.hasNoRewind(since: pageEra) else { return false }
                rules.check(stored, of: run)
                rules.compare(read, with: stored, of: run.workflowID)
                return true
            }
        }
    }

    private func history(of run: Temporal.WorkflowExecution) async -> [Temporal.HistoryEvent]? {
        var request = Temporal.GetWorkflowExecutionHistoryRequest(namespace: FunctionCode.namespace, execution: run)
        var events: [Temporal.HistoryEvent] = []
        repeat {
            guard let page = try? await channel.insist(request).get() else { return nil }
            events += Temporal.events(of: page.history)
            request.nextPageToken = page.nextPageToken
        } while !request.nextPageToken.isEmpty
        return events
    }

    // MARK: - After the plan

    /// Every function has to end, with an operator who answers paused steps.
    func settle(then done: @escaping () -> Void) {
        machine.loop.run { [self] in
            let end = outside.now + Self.patience
            // A rewind may have opened a run again that its reader has seen end.
            var open = invocations.filter { !$0.isRead || outside.era > 0 }
            while let first = open.first {
                guard outside.now < end else {
                    let summary = await wait(of: first.run)?.summary ?? ""
                    outside.auditor.report(.workContinues, "\(first.run.workflowID) does not end: '\(summary)'")
                    break
                }
                for invocation in open where await isSettled(invocation) { open.removeAll { $0 === invocation } }
                if !open.isEmpty { await channel.sleep(.seconds(3)) }
            }
            done()
        }
    }

    private func wait(of run: Temporal.WorkflowExecution) async -> RunWait? {
        try? await channel.insist(GetWaitsRequest(namespace: FunctionCode.namespace, runIDs: [run.runID])).get()
            .waits.first
    }

    private func isSettled(_ invocation: Invocation) async -> Bool {
        let run = invocation.run
        if invocation.isRead {
            guard outside.era > 0, let events = await history(of: run) else { return true }
            if events.last?.eventType == .workflowExecutionCompleted {
                rules.check(events, of: run)
                return true
            }
        }
        let request = GetPausedStepsRequest(
            namespace: FunctionCode.namespace, workflowID: run.workflowID, runUUID: run.runID)
        for step in (try? await channel.insist(request).get())?.steps ?? [] where !rules.isRunningStep(of: run) {
            await channel.insist(
                AnswerStepRequest(
                    namespace: FunctionCode.namespace, workflowID: run.workflowID, runUUID: run.runID,
                    activityID: step.activityID, pauseID: step.pauseID, answer: "complete"))
        }
        // The restore of one group may have taken its child.
        guard outside.hasGroups, outside.era > 0 else { return false }
        return await wait(of: run)?.reason == .lost
    }
}
