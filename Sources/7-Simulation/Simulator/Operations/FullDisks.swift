import RaftoralBase
@_spi(Simulation) import RaftoralCluster
import RaftoralMessages
@_spi(Simulation) import RaftoralNode
import RaftoralOperatorMessages
import RaftoralStorage
import RaftoralTemporalMessages

/// All disks fill until only their reserves are free, while the workloads continue. The space comes back only after an operator
/// has terminated and deleted a workflow, counted workflows, and fetched a backup. No other fault happens meanwhile.
final class FullDisks {
    static let rule = "full disks refuse new work, and allow deletions, lists and backups"

    private unowned let simulation: Simulation
    private var scenario: Scenario?

    init(_ simulation: Simulation) { self.simulation = simulation }

    var goal: Scenario.Goal? { scenario?.goal }
    var isUnderWay: Bool { goal != nil }

    func begin() {
        guard simulation.statistics.fullDisks == 0, simulation.areMembersSteady else { return }
        simulation.statistics.fullDisks += 1
        simulation.endFaults()
        scenario = simulation.operators.addScenario("full-disks", rule: Self.rule)
        scenario?.play(play)
    }

    private func play(_ client: Exercise) async throws {
        defer { client.close() }
        let name = client.name
        let runID = try await client.send(client.startRequest(name)).runID
        // A node that needs an image could not take it.
        try await client.wait(for: "all nodes to catch up") {
            simulation.active.allSatisfy { $0.node?.observedExecution(workflowID: name) != nil }
        }
        try await client.wait(for: "the refusal of a write") {
            for member in simulation.active { fill(member) }
            guard case .failure(let status) = try await client.attempt(PutRequest(key: name, value: []), line: 0)
            else { return false }
            return status.code == .resourceExhausted && status.message.contains("is full")
        }
        try await client.terminate(name)
        try await client.send(
            Temporal.DeleteWorkflowExecutionRequest(
                namespace: client.namespace, workflowExecution: .init(workflowID: name, runID: runID)),
            unless: .notFound)
        let listed = try await client.send(
            Temporal.CountWorkflowExecutionsRequest(namespace: client.namespace, query: "RunId = '\(runID)'"))
        try client.require(listed.count == 0, "a list has the deleted run")
        let backupCount = simulation.statistics.backups
        try await client.wait(for: "a backup") {
            guard simulation.statistics.backups == backupCount else { return true }
            client.random.pick(simulation.active).map(simulation.backups.fetch)
            return false
        }
        for member in simulation.members { member.disk.limitCapacity(to: nil) }
        simulation.isCalmed = false
        simulation.disturb()
    }

    /// Leaves a little more than the reserve, which a node counts as full.
    private func fill(_ member: SimulatedMember) {
        let disk = member.disk
        let store = disk.paths.filter { $0.hasSuffix(StateStore.suffix) }.compactMap { disk.contents($0)?.count }.max()
        let reserve = SpaceReserve.byteCount(forStoreOf: UInt64(store ?? 0), simulation.limits(of: member.slot).log)
        disk.limitCapacity(to: disk.usedByteCount + reserve + reserve / 16)
    }
}
