import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// What a node says when a bug makes an entry stop it, and what it applies instead once an operator has it skip that entry.
final class FatalEntries {
    /// A copy of what the note tells, because the run may be in the middle of a change when the thread traps.
    private struct Current {
        let entry: SkippedEntry
        let index: LogIndex
        let content: ProposedCommand.Content
        let run: (execution: Temporal.WorkflowExecution, namespace: String, kind: RunKind, isTerminable: Bool)?
    }

    private let group: GroupID
    private let skipped: Set<SkippedEntry>
    private var current: Current?
    private lazy var note = TrapNote { [unowned self] in current.map(text) ?? "" }

    init(of group: GroupID, skipping skipped: Set<SkippedEntry>) { (self.group, self.skipped) = (group, skipped) }

    func skips(_ entry: AppliedEntry) -> Bool { !skipped.isEmpty && skipped.contains(SkippedEntry(entry, of: group)) }

    /// Terminates the entry's workflow, because its worker or its deadline would bring the same command again at once.
    /// The result holds only if nothing is added to `needs`.
    func substitute(
        for content: ProposedCommand.Content, _ entry: AppliedEntry, in engine: ExecutionMachine, _ needs: inout Needs
    ) -> ProposedCommand.Content {
        guard let run = content.target.run(in: engine, at: entry.timeMilliseconds, &needs), run.isTerminable else {
            // This changes no run, and a repetition of the proposal is recognized.
            return .execution(.advance(.init(run: 0)), offers: [], namespace: "")
        }
        let request = Temporal.TerminateWorkflowExecutionRequest(
            workflowExecution: run.execution,
            reason: "an operator has skipped log entry \(entry.index), which stopped the nodes", identity: "raftoral")
        let namespace = run.namespaceName == defaultNamespace ? "" : run.namespaceName
        return .execution(.terminate(.init(request: request)), offers: [], namespace: namespace)
    }

    func willApply(_ content: ProposedCommand.Content, _ entry: AppliedEntry, to engine: ExecutionMachine) {
        var unused = Needs()
        let run = content.target.run(in: engine, at: entry.timeMilliseconds, &unused)
        current = Current(
            entry: SkippedEntry(entry, of: group), index: entry.index, content: content,
            run: run.map { ($0.execution, $0.namespaceName, $0.kind, $0.isTerminable) })
        note.begin()
    }

    func didApply() {
        note.end()
        current = nil
    }

    private func text(_ current: Current) -> String {
        var subject = current.content.target.workflowID.map { ", workflow \($0.debugDescription)" } ?? ""
        if let run = current.run {
            subject =
                ", \(run.kind.noun) \(run.execution.workflowID.debugDescription), run \(run.execution.runID), "
                + "namespace \(run.namespace)"
        }
        let head =
            "✗ A bug stops this node at log entry \(current.index) of group \(group): "
            + "command \(current.content.name)\(subject).\n"
        guard !skipped.contains(current.entry) else {
            return head + "  • The entry is skipped already. Restore an archive or a backup of before it.\n"
        }
        let effect =
            current.run?.isTerminable == true ? "drops the command and terminates the workflow" : "drops the command"
        return head + "  • If other nodes of the group have applied the entry, replace this node.\n"
            + "  • If it stops all of them, start each with --skip-entry \(current.entry), which \(effect).\n"
    }
}

extension Execution {
    fileprivate var isTerminable: Bool { isRunning && kind == .workflow }
}

extension ProposedCommand.Content {
    fileprivate var target: EntryTarget {
        switch self {
        case .own(let command): EntryTarget(command)
        case .execution(let command, _, let namespace, _): EntryTarget(command, in: namespace)
        }
    }

    fileprivate var name: String {
        let mirror =
            switch self {
            case .own(let command): Mirror(reflecting: command)
            case .execution(let command, _, _, _): Mirror(reflecting: command)
            }
        return mirror.children.first?.label ?? "unknown"
    }
}
