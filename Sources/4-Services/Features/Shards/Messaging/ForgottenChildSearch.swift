import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralWorkflows

/// After a group of the cluster was restored or recovered, the leader goes once through the open children of other shards' runs, and
/// marks those whose parents have lost their starts.
final class ForgottenChildSearch: GroupService {
    private struct Child: Sendable {
        let run: LogIndex
        let namespace: Namespace.Number
        let parent: ParentExecution
    }

    private unowned let workflows: Workflows
    private let job: LeaderJob
    /// What the last whole pass knew of rewinds.
    private var searched: (expelledCount: Int, rewoundIndex: LogIndex) = (0, 0)

    init(_ workflows: Workflows) { (self.workflows, job) = (workflows, LeaderJob(workflows.group)) }

    func reconcile(now _: Nanoseconds) {
        let (engine, group) = (workflows.engine, workflows.group)
        let rewinds = (group.membership.expelledNodeIDs.count, engine.rewoundIndex)
        guard rewinds != searched, group.membership.hasSeveralGroups, group.takesCommands,
            let attempt = job.begin()
        else { return }
        search(after: 0, attempt) { [self] isWhole in
            if isWhole { searched = rewinds }
            attempt.end(pause: .seconds(10))
        }
    }

    private func search(after index: LogIndex, _ attempt: LeaderJob.Attempt, completion: @escaping (Bool) -> Void) {
        workflows.group.readStore(after: workflows.engine.changedIndex, until: attempt.cancellation) {
            [id = workflows.group.id] database throws(StorageError) in
            try OpenRunPage(after: index, of: id, in: database) { run -> Child? in
                guard let parent = run.state.parent, parent.sentIndex > 0, !parent.isForgotten else { return nil }
                return Child(run: run.id.index, namespace: run.state.namespace, parent: parent)
            }
        } completion: { [self] (result: Result<OpenRunPage<Child>, StorageError>) in
            guard attempt.isCurrent, let page = try? result.get() else { return completion(false) }
            guard let last = page.last else { return completion(true) }
            page.found.forAll(check) { [self] failedCount in
                failedCount == 0 ? search(after: last, attempt, completion: completion) : completion(false)
            }
        }
    }

    private func check(_ child: Child, completion: @escaping (Bool) -> Void) {
        guard let name = workflows.engine.namespaces[held: child.namespace]?.name, let router = workflows.router
        else { return completion(true) }
        let parent = Partner(workflowID: child.parent.execution.workflowID, firstRunID: child.parent.execution.runID)
        let shard = GroupTarget.shard(name, hash: workflows.engine.namespaces.hash(of: parent.workflowID, in: name))
        router.callGroup(
            shard, FindPartnersRequest(namespace: name, partners: [parent.encoded()]), timeout: .seconds(30)
        ) {
            [group = workflows.group] result in
            guard let bytes = try? result.get().partners.first, let found = try? Partner(decoding: bytes)
            else { return completion(false) }
            guard child.parent.hasLostStart(by: found.rewind) else { return completion(true) }
            group.propose(.settleWaits(run: child.run, parentRewind: found.rewind)) {
                completion((try? $0.get()) == .done)
            }
        }
    }
}
