import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralRouter
import RaftoralWorkflows

extension ObjectCalls {
    /// Calls `setLimit` unless the type is a class that has a state or an open call: its calls would be refused from then on.
    ///
    /// Operators need limits in an overload, so a shard that does not answer in time counts as one without the class.
    func refuseLimit(
        ifClass type: String, in name: String, for call: any ServiceCall, else setLimit: @escaping () -> Void
    ) {
        guard !type.isEmpty, let router = workflows.router, let namespace = workflows.engine.namespaces[name],
            namespace.hasObjects, namespace.settings(.admission, type) == nil
        else { return setLimit() }
        let timeout = Nanoseconds.milliseconds(workflows.node.limits.node.surveyMilliseconds)
        [false, true].forAll { onlyBusy, end in
            let request = ListObjectsRequest(namespace: name, objectClass: type, onlyBusy: onlyBusy, pageSize: 1)
            router.surveyShards(of: name, timeout: timeout, request: { _ in request }) { shards in
                end(shards.allSatisfy { (try? $0.answer.get())?.objects.isEmpty ?? true })
            }
        } completion: { foundCount in
            guard foundCount > 0 else { return setLimit() }
            call.fail(
                .failedPrecondition,
                "'\(type)' is a class of objects, whose calls wait only for their keys: limit the task queue of their steps instead"
            )
        }
    }
}
