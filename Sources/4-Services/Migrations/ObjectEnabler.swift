import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralWorkflows

/// Decides whether a namespace from before release 0.6.0 gets objects. The leader of its home asks all shards for ids with their prefix.
package final class ObjectEnabler: GroupService, FeatureCalls {
    /// Namespaces of an earlier release that a leader searches for ids of objects at one time.
    private static let searchCountMax = 16

    private unowned let workflows: Workflows
    private let job: LeaderJob
    private var scanAt: Nanoseconds = 0

    init(_ workflows: Workflows) {
        self.workflows = workflows
        job = LeaderJob(workflows.group)
    }

    package static func start(in workflows: Workflows, _ router: Router) {
        let enabler = ObjectEnabler(workflows)
        router.serve(enabler.findIDs)
        workflows.add(enabler)
    }

    package func reconcile(now: Nanoseconds) {
        guard now >= scanAt, job.leads, let router = workflows.router else { return }
        let undecided = workflows.engine.namespaces.all.filter { $0.record.objectSupport == .undecided && $0.isHome }
        scanAt = now + (undecided.isEmpty ? .seconds(10) : .milliseconds(100))
        for namespace in undecided where job.attemptCount < Self.searchCountMax {
            guard let attempt = job.begin(namespace.number) else { continue }
            let (request, group) = (FindObjectIDsRequest(namespace: namespace.name), workflows.group)
            _ = router.callShards(of: request.namespace, timeout: .seconds(30), request: { _ in request }) { result in
                guard attempt.isCurrent, let shards = try? result.get() else { return attempt.end(pause: .seconds(1)) }
                let isEnabled = !shards.contains { $0.answer.hasOrdinaryRuns }
                if !isEnabled {
                    group.node.log(
                        .warning, "a namespace gets no objects, because it has workflow ids with their prefix",
                        ["namespace": request.namespace, "prefix": ObjectID.prefix])
                }
                group.propose(.decideObjects(isEnabled: isEnabled), in: request.namespace) { _ in
                    attempt.end(pause: .seconds(1))
                }
            }
        }
    }

    func findIDs(_ call: any ServiceCall, _ request: FindObjectIDsRequest) {
        workflows.read(for: call) { [workflows] _ in
            guard let namespace = workflows.namespace(request.namespaceName, for: call) else { return }
            // A recovery may have set the home back to before its decision.
            guard namespace.record.objectSupport == .undecided else {
                return call.respond(FindObjectIDsResponse(hasOrdinaryRuns: !namespace.hasObjects))
            }
            let sections = RunKind.retainedSections(of: namespace.number).map { StateValue.int($0) }
            workflows.runs.scan(for: call, of: namespace.number) { database throws(StorageError) in
                // "0" follows "/" in ASCII.
                try database.number(
                    "SELECT count(*) FROM (SELECT 1 FROM run_states INDEXED BY states_by_workflow WHERE namespace IN (?, ?, ?) AND workflow_id >= ? AND workflow_id < ? LIMIT 1)",
                    sections[0], sections[1], sections[2], .text(ObjectID.prefix),
                    .text(String(ObjectID.prefix.dropLast()) + "0"))
            } completion: { (count: Int64) in
                call.respond(FindObjectIDsResponse(hasOrdinaryRuns: count > 0))
            }
        }
    }
}
