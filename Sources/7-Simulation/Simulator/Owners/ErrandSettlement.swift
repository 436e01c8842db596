import Foundation
import RaftoralAuditor
import RaftoralBase
import RaftoralMessages
import RaftoralModel
import RaftoralRuntime
import RaftoralTemporalMessages

/// After the plan, the poisonous errands have to stall, and all others to end with the results that their steps have returned.
final class ErrandSettlement {
    private let errands: Errands
    private let effects: SideEffects
    /// By the UUIDs of the runs.
    private var judged: Set<String> = []

    init(_ errands: Errands, _ effects: SideEffects) {
        self.errands = errands
        self.effects = effects
    }

    private var caller: Caller { errands.clients.caller }
    private var outside: Outside { errands.clients.outside }

    /// Returns the number of runs.
    func settle() async -> Int {
        var lastProgress = outside.now
        var pause: UInt64 = 200
        while outside.auditor.findings.isEmpty {
            let count = judged.count
            let problem = await problem()
            if count < judged.count {
                lastProgress = outside.now
            } else if problem == nil {
                break
            } else if let problem, outside.now > lastProgress + Probe.patience {
                outside.auditor.report(.workContinues, problem)
            }
            await caller.sleep(milliseconds: pause)
            pause = min(2 * pause, 3_000)
        }
        return judged.count
    }

    private func problem() async -> String? {
        let request = ListWorkflowsRequest(pageSize: 1_000, namespace: Errand.namespace)
        guard let listed = try? await caller.send(request).get().workflows else {
            return "the errands cannot be listed"
        }
        var problems: [String] = []
        for summary in listed where !judged.contains(summary.runUUID) {
            let request = DescribeWorkflowRequest(
                workflowID: summary.workflowID, namespace: Errand.namespace, runUUID: summary.runUUID)
            guard let run = try? await caller.send(request).get() else { return "\(summary.workflowID) cannot be read" }
            if await isSettled(run) {
                judged.insert(summary.runUUID)
            } else {
                problems.append("\(run.summary) does not end: \(await waits(of: summary))")
            }
        }
        let ids = Set(listed.map(\.workflowID))
        let lost = errands.startEras.filter { $0.value == outside.era && !ids.contains($0.key) }.keys.sorted()
        return (problems + lost.map { "\($0) was started, and is gone" }).first
    }

    private func waits(of run: WorkflowSummary) async -> String {
        let request = GetWaitsRequest(namespace: Errand.namespace, runIDs: [run.runUUID])
        return (try? await caller.send(request).get())?.waits.first?.summary ?? ""
    }

    private func isSettled(_ run: DescribeWorkflowResponse) async -> Bool {
        let chores = Self.decode([Errand.Chore].self, run.input) ?? []
        guard run.summary.status == .running else {
            judge(run, chores)
            return await judgeStreams(of: run)
        }
        if chores.contains(where: Errand.Chore.poisonous.contains), !run.summary.stalled.isEmpty { return true }
        await release(run)
        return false
    }

    /// A pause may have come late, and a single attempt that has lost its worker waits for an answer.
    private func release(_ run: DescribeWorkflowResponse) async {
        let (id, uuid) = (run.summary.workflowID, run.summary.runUUID)
        if errands.pausedIDs.contains(id) {
            await caller.send(
                Temporal.UnpauseWorkflowExecutionRequest(namespace: Errand.namespace, workflowID: id, runID: uuid))
        }
        var request = GetPausedStepsRequest(workflowID: id, runUUID: uuid)
        request.namespace = Errand.namespace
        for step in (try? await caller.send(request).get())?.steps ?? [] {
            guard step.activityID.contains(Errand.Chore.singleAttempt.rawValue) else { continue }
            var answer = AnswerStepRequest(retrying: step, of: id, runUUID: uuid)
            answer.namespace = Errand.namespace
            answer.answer = "complete"
            answer.result = StepResult(metadata: ["encoding": Array("json/plain".utf8)], data: Array("0".utf8))
            await caller.send(answer)
        }
    }

    private func judge(_ run: DescribeWorkflowResponse, _ chores: [Errand.Chore]) {
        let id = run.summary.workflowID
        func report(_ rule: Rule, _ problem: String) { outside.auditor.report(rule, of: id, "\(id) \(problem)") }
        let steps = run.checkpoints.filter { $0.kind == "step" }
        for step in steps {
            // An operator's answer has no receipt.
            guard let receipt = Self.decode(UInt64.self, step.value), receipt > 0 else { continue }
            let attempt = effects.attempts[receipt]
            if attempt?.position != step.position || attempt?.epoch != step.epoch || attempt?.run != run.summary.runID {
                report(.resultsAreTrue, "has recorded \(step), whose result is of another step or owner")
            }
        }
        guard run.summary.status == .completed else {
            // The id of a child begins with that of its parent.
            if !errands.doomedIDs.contains(where: { id == $0 || id.hasPrefix($0 + "/") }) {
                report(.endsHaveCauses, "has ended as \(run.summary.status): \(run.failure)")
            }
            return
        }
        let count = chores.prefix { $0 != .nextRun }.reduce(0) { $0 + $1.stepCount }
        if steps.count != count { report(.commandsAreRecorded, "has \(steps.count) of its \(count) steps") }
        let receipts = steps.compactMap { Self.decode(UInt64.self, $0.value) }.sorted()
        if !run.summary.isContinued, Self.decode([UInt64].self, run.result)?.sorted() != receipts {
            report(.decisionsFollowHistory, "has a result that does not follow from its records \(receipts)")
        }
    }

    /// A reader discards the values of a step whenever an attempt begins anew. Returns false if the history cannot be read.
    private func judgeStreams(of run: DescribeWorkflowResponse) async -> Bool {
        let steps = run.checkpoints.filter {
            $0.key.hasPrefix(Errand.Chore.streamingStep.rawValue) && $0.failure.isEmpty
        }
        guard !steps.isEmpty else { return true }
        let execution = Temporal.WorkflowExecution(workflowID: run.summary.workflowID, runID: run.summary.runUUID)
        guard let events = await caller.history(of: execution, in: Errand.namespace) else { return false }
        var streams: [String: [UInt64]] = [:]
        for event in events {
            guard case .workflowExecutionSignaledEventAttributes(let signal) = event.attributes, event.isStreamBatch,
                let payloads = try? Temporal.Payloads(decoding: signal.input).payloads.map({ Payload(data: $0.data) }),
                let label = StreamLabel(json: payloads.first?.data ?? [])
            else { continue }
            if label.sequence == 1 { streams[label.step] = [] }
            streams[label.step, default: []] += Self.decode([UInt64].self, payloads.dropFirst().first) ?? [0]
        }
        for step in steps {
            let emitted = [UInt64](repeating: Self.decode(UInt64.self, step.value) ?? 0, count: Errand.emittedCount)
            guard streams[step.key] != emitted else { continue }
            outside.auditor.report(
                .streamsFollowResults, of: execution.workflowID,
                "\(step.key) of \(execution.workflowID) has emitted \(emitted), and its stream is \(streams[step.key] ?? [])"
            )
        }
        return true
    }

    private static func decode<Value: Decodable>(_ type: Value.Type, _ payload: Payload?) -> Value? {
        payload.flatMap { try? JSONDecoder().decode(type, from: Data($0.data)) }
    }
}
