import RaftoralAuditor
import RaftoralBase
@_spi(Simulation) import RaftoralCluster
@_spi(Simulation) import RaftoralNode
import RaftoralTemporalMessages
import RaftoralTransport

/// The work of SDK workers in a run without a plan. The workers and the auditor are those of plans. A client keeps a few workflows
/// open, and the workers have troubles while the faults of the nodes last.
final class WorkerLoad {
    private static let openCountMax = 3

    private unowned let simulation: Simulation
    private let outside: Outside
    private let workers: Workers
    private let machine: ClientMachine
    private let caller: Caller
    private let thinkMilliseconds: UInt64
    private var random: SeededRandom
    private var workflows: [LoadWorkflow] = []
    private var isAsking = true

    /// Returns nil if the run has no SDK workers.
    init?(_ simulation: Simulation) {
        guard simulation.options.usesWorkers, let think = simulation.profile.workerThinkMilliseconds else { return nil }
        self.simulation = simulation
        thinkMilliseconds = simulation.options.workerThinkMilliseconds ?? think
        random = simulation.world.random("worker load")
        outside = Outside(simulation.world)
        workers = Workers(outside, simulation.network)
        machine = ClientMachine("x1", simulation.network, seed: random.next())
        caller = Caller(outside, machine.environment, seed: random.next())
        outside.addresses = { [unowned simulation] in simulation.addresses }
        outside.auditor.onFinding = { [unowned simulation] in simulation.checker.fail($0.rule.description, $0.detail) }
        outside.onRefusal = { [unowned self] in checkRefusal(of: $0, $1) }
    }

    var isIdle: Bool { !isAsking && workflows.allSatisfy(\.isOver) }
    var lifeCount: Int { workers.lifeCount }
    var tails: [(host: String, lines: [String])] { [(machine.loop.host, outside.log.tail)] }

    var waitingFor: String? {
        let ids = workflows.filter { !$0.isOver }.map(\.id)
        return isIdle ? nil : "\(machine.loop.host) waits for \(ids.joined(separator: ", "))"
    }

    func begin() {
        var settings = Worker.Settings(workMillisecondsMax: 50, pollCount: random.draw(1...2), handlesOperations: false)
        settings.hasDyingPolls = simulation.profile.hasDyingPolls
        for number in 1...random.draw(1...3) { workers.start(on: "w\(number)", settings) }
        keepDoing(everyMilliseconds: thinkMilliseconds) { [unowned self] in startWorkflow() }
        guard let pause = simulation.profile.workerTroubleMilliseconds else { return }
        keepDoing(everyMilliseconds: pause) { [unowned self] in troubleWorker() }
    }

    /// No further workflow begins, and the open ones are brought to their ends.
    func stopAsking() { isAsking = false }

    func end() {
        workers.end()
        machine.loop.crash(endWork: { _ in }, lastRites: caller.close)
    }

    private func keepDoing(everyMilliseconds mean: UInt64, _ action: @escaping () -> Void) {
        simulation.world.schedule(after: .milliseconds(random.draw(1...2 * mean))) { [unowned self] in
            guard isAsking else { return }
            action()
            keepDoing(everyMilliseconds: mean, action)
        }
    }

    private func startWorkflow() {
        guard workflows.count(where: { !$0.isOver }) < Self.openCountMax else { return }
        let workflow = LoadWorkflow("sdk-\(workflows.count + 1)", simulation, outside, caller, seed: random.next())
        workflows.append(workflow)
        workflow.begin(on: machine.loop)
    }

    private func troubleWorker() {
        guard simulation.isRough, let worker = random.pick(workers.running) else { return }
        switch random.draw(0...7) {
        case 0, 1: workers.restart(worker, silently: random.chance(perMille: 300))
        case 2: worker.disconnect()
        case 3: worker.cancelPolls(for: .milliseconds(random.draw(10...300)))
        default: worker.mishap = random.pick(Worker.Mishap.allCases)
        }
    }

    /// No operator touches these workflows. So Temporal's API may only say that a task or a run is over, or that events have arrived.
    private func checkRefusal(of path: String, _ status: GRPCStatus) {
        let isOver = status.code == .notFound && path != Temporal.GetWorkflowExecutionHistoryRequest.methodPath
        guard path.hasPrefix("/temporal."), !isOver, status != GRPCStatus(.invalidArgument, "UnhandledCommand") else {
            return
        }
        outside.auditor.report(.callsAreAnswered, "\(path): \(status)")
    }

    func willRestore() {
        outside.era += 1
        for worker in workers.running { worker.markCacheAsStale() }
    }

    /// Forgets the runs that began after the backup. Those that were open in it get their signals again, and have to end again.
    func resume(afterRestoreOf backups: [GroupID: Backup], _ shards: DefaultShards) {
        outside.era += 1
        outside.auditor.timeHasGoneBack()
        workflows.removeAll { shards[$0.id].observedExecution(workflowID: $0.id) == nil }
        for workflow in workflows {
            let node = shards[workflow.id]
            guard let run = node.observedExecution(workflowID: workflow.id),
                run.isRunning || run.state.closedIndex > backups.lastIndex(on: node)
            else { continue }
            workflow.resume(on: machine.loop)
        }
    }

    /// Checks that each workflow has one run, with the history that its client has read. Then the auditor judges these histories.
    func check(_ shards: DefaultShards) {
        for workflow in workflows {
            let newest = shards[workflow.id].observedExecution(workflowID: workflow.id)
            if let newest, newest.execution.runID != workflow.runID {
                outside.auditor.report(.actsOnce, "\(workflow.id) has a second run, \(newest.execution.runID)")
            } else if newest?.history.bytes != workflow.history {
                outside.auditor.report(.runsStay, "\(workflow.id) lacks the history that its client has read")
            }
        }
        outside.auditor.audit(workflows.map(\.run))
    }
}
