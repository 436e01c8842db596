import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorage
import RaftoralTelemetry
import RaftoralWorkflows

/// On the leader: releases or deletes the held runs of an import, once its journal has the decision. It needs no command to run, and a
/// new leader continues with the runs that are still held.
///
/// A running run arrives *held*: it keeps its tasks, deadlines and messages, but none takes effect. One function,
/// `Availability.obstacle`, refuses the commands that would change it. The journal of the import is part of
/// the namespace's record, and accepts only the first of two decisions: release or undo.
///
/// The first read of a run is stored as a held run, too. The read after the fence replaces its state and its whole
/// history under the same log index, so callers that wait for its result notice nothing.
///
/// Relatives are linked at the release, by the messages with which a reset takes over children. So they may arrive in
/// any order, and a parent gets the end of a child that its history lacks.
///
/// - Time passes for a held run. Its timers and timeouts that are due fire at the release. Only the schedule-to-start
///   and heartbeat timeouts of its activities begin again.
/// - A parent keeps waiting for a child that has not been imported. `WaitReconciler` brings the end of one that arrives late.
/// - An ended run sends nothing, so a message that it had not delivered on the source is lost.
/// - Messages of other runs, schedules and batch jobs wait for a held run. Callers get `UNAVAILABLE`.
/// - Quotas refuse only a first read. A released run counts for its concurrency limit, even beyond it.
/// - A run id exists once in a cluster, so a run cannot be imported into a second namespace.
/// - The highest log index no longer tells the newest run of a workflow id. An older run that arrives late is marked in
///   its state and its row.
/// - An export has only histories and descriptions. So a hold first writes buffered events and waiting updates into the
///   history.
final class ImportFinisher: GroupService {
    /// Held runs of one import that the leader releases or deletes at the same time.
    private static let finishedRunCountMax = 256

    private unowned let workflows: Workflows
    private let group: any Group
    private let job: LeaderJob

    init(_ workflows: Workflows) {
        (self.workflows, group, job) = (workflows, workflows.group, LeaderJob(workflows.group))
    }

    func reconcile(now _: Nanoseconds) {
        for namespace in workflows.engine.namespaces.importing {
            guard let journal = namespace.record.journal, journal.isFinishing,
                let attempt = job.begin(namespace.number, tenant: namespace.number)
            else { continue }
            finish(journal, in: namespace, after: 0, storedIndex: workflows.engine.changedIndex, attempt)
        }
    }

    private func endPhase(of journal: ImportJournal, in namespace: Namespace, _ attempt: LeaderJob.Attempt) {
        let end = ExecutionCommand.updateImport(
            epoch: journal.epoch, phase: journal.phase == .releasing ? .released : .undone)
        ShardJournals(workflows: workflows, namespace: namespace.name).askToEnd(journal) { [group] mayEnd in
            if mayEnd { group.propose(end, in: namespace.name) { _ in attempt.end() } } else { attempt.end() }
        }
    }

    /// Goes through the held runs once. Only a pass that finds none ends the phase.
    private func finish(
        _ journal: ImportJournal, in namespace: Namespace, after last: LogIndex, storedIndex: LogIndex,
        _ attempt: LeaderJob.Attempt
    ) {
        let (number, id, releases) = (namespace.number, journal.id, journal.phase == .releasing)
        // A run in the stage `failed` may be the only copy.
        let stages: [RunStage] = releases ? [.fenced] : [.saved, .fenced, .copied, .undone]
        group.readStore(after: storedIndex, until: attempt.cancellation) { database throws(StorageError) in
            try TransferRows.held(
                in: number, stages: stages, holder: id, after: last, count: Self.finishedRunCountMax, database)
        } completion: { [self] result in
            guard let rows = try? result.get(), attempt.isCurrent, namespace.isOwned, !rows.isEmpty || last == 0 else {
                return attempt.end()
            }
            guard let next = rows.last?.run else { return endPhase(of: journal, in: namespace, attempt) }
            rows.forAll { row, end in
                let command: ExecutionCommand =
                    releases
                    ? .releaseRun(execution: row.execution, importID: id)
                    : .discardRun(execution: row.execution, importID: id)
                group.propose(command, in: namespace.name) { [self] result in
                    if case .success(.refused(let rejection)) = result, namespace.isOwned {
                        group.node.log(
                            .warning, "an import cannot release or delete a run",
                            [
                                "namespace": "\(namespace.name)", "run": "\(row.execution.runID)",
                                "reason": "\(rejection)",
                            ])
                    }
                    end(true)
                }
            } completion: { [self] _ in
                finish(journal, in: namespace, after: next, storedIndex: storedIndex, attempt)
            }
        }
    }

    func collect(into exposition: inout Exposition) {
        let deadlines = workflows.engine.namespaces.importing.compactMap { $0.record.journal?.openDeadlineMilliseconds }
        exposition.gauge(
            "raftoral_import_deadline_seconds",
            "The earliest Unix time by which an import must be finished; 0 is none.",
            Int((deadlines.min() ?? 0) / 1_000))
    }
}

extension ImportJournal { var isFinishing: Bool { phase == .releasing || phase == .discarding } }
