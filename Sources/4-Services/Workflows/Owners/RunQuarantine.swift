import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralMessages
import RaftoralModel
import RaftoralRuntime

/// Keeps this node from executing the runs that have stopped it, and has the group stall them, whoever owns them by now.
final class RunQuarantine {
    private let group: any Group
    private let machine: EngineMachine
    private let files: FatalRuns?
    private var marks: [FatalRuns.Mark]
    private var isBusy = false
    /// A run that was barred may execute again.
    var onRelease: () -> Void = {}

    /// Reads the data directory, so call it before the node serves.
    init(_ group: any Group, _ machine: EngineMachine, files: FatalRuns?) {
        self.group = group
        self.machine = machine
        self.files = files
        marks = files?.read() ?? []
    }

    func bars(_ run: WorkflowRun) -> Bool { marks.contains { $0.run == run.id && $0.uuid == run.uuid } }

    func reconcile() {
        guard !marks.isEmpty, !isBusy else { return }
        isBusy = true
        // A node that is behind may not have the run yet.
        group.readBarrier { [self] result in
            isBusy = false
            guard case .success = result else { return }
            for mark in marks {
                guard machine.needsFetch(mark.run) else {
                    settle(mark)
                    continue
                }
                machine.fetch([mark.run]) { [self] in if !machine.needsFetch(mark.run) { settle(mark) } }
            }
        }
    }

    private func settle(_ mark: FatalRuns.Mark) {
        guard group.node.phase == .running, marks.contains(where: { $0.run == mark.run }) else { return }
        guard let run = machine.run(mark.run), run.uuid == mark.uuid, run.status == .running,
            machine.engine.run(run.id.index)?.state.function?.resumedEpoch ?? 0 <= mark.epoch
        else { return release(mark) }
        // Until the stall outlasts a change of the owner, the mark has to.
        if StallCause(reason: run.stalled) == .fatal { return release(mark) }
        guard run.stalled.isEmpty else { return }
        let reason = "\(StallCause.fatal.rawValue): \(mark.deed) on node \(group.node.id)"
        group.node.log(
            .error, "a run has stopped this node, and stalls", of: run, ["type": run.type, "reason": mark.deed])
        group.propose(.stall(.init(run: run.id, epoch: run.epoch, reason: reason))) { _ in }
    }

    /// The file goes first, because the run may write a new one.
    private func release(_ mark: FatalRuns.Mark) {
        isBusy = true
        group.node.environment.work.perform { [files] in
            files?.remove(mark.run)
        } completion: { [self] _ in
            isBusy = false
            marks.removeAll { $0.run == mark.run }
            onRelease()
        }
    }
}
