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
    private(set) var isUnderWay = false

    init(_ simulation: Simulation) { self.simulation = simulation }

    func begin() {
        guard simulation.statistics.fullDisks == 0, simulation.areMembersSteady else { return }
        simulation.statistics.fullDisks += 1
        simulation.endFaults()
        isUnderWay = true
        simulation.operators.play("full-disks", rule: Self.rule, write: write)
    }

    private func write(_ script: Script) {
        let (name, client) = (script.name, script.client)
        var (runID, backupCount) = ("", 0)
        script.call(client.startRequest(name)) { runID = $0.runID }
        // A node that needs an image could not take it.
        script.wait(for: "all nodes to catch up") { [self] in
            simulation.active.allSatisfy { $0.node?.observedExecution(workflowID: name) != nil }
        }
        script.wait(
            for: "the refusal of a write",
            look: { [self] report in
                for member in simulation.active { fill(member) }
                client.callOnce(VariableServicePath.put, PutRequest(key: name, value: []), PutResponse.self) { result in
                    guard case .failure(let status) = result else { return report(false) }
                    report(status.code == .resourceExhausted && status.message.contains("is full"))
                }
            })
        script.terminate(name)
        script.call(
            Temporal.DeleteWorkflowExecutionRequest(
                namespace: "default", workflowExecution: .init(workflowID: name, runID: runID)), repeated: .notFound)
        script.call(Temporal.CountWorkflowExecutionsRequest(namespace: "default", query: "RunId = '\(runID)'")) {
            [self] in
            script.require($0.count == 0, "a list has the deleted run")
            backupCount = simulation.statistics.backups
        }
        script.wait(for: "a backup") { [self] in
            guard simulation.statistics.backups == backupCount else { return true }
            client.random.pick(simulation.active).map(simulation.backups.fetch)
            return false
        }
        script.run { [self] in
            for member in simulation.members { member.disk.limitCapacity(to: nil) }
            (isUnderWay, simulation.isCalmed) = (false, false)
            simulation.disturb()
        }
    }

    /// Leaves a little more than the reserve, which a node counts as full.
    private func fill(_ member: SimulatedMember) {
        let disk = member.disk
        let store = disk.paths.filter { $0.hasSuffix(StateStore.suffix) }.compactMap { disk.contents($0)?.count }.max()
        let reserve = SpaceReserve.byteCount(forStoreOf: UInt64(store ?? 0), simulation.limits(of: member.slot).log)
        disk.limitCapacity(to: disk.usedByteCount + reserve + reserve / 16)
    }
}
