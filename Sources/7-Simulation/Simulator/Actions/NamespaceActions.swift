import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

// Each cast has the name of a further namespace, which comes and goes. No worker polls there.
extension Action {
    static let ofNamespaces: [Action] = [
        client("useNamespace", .namespaces, weight: 6, [.id, .word(["plain", "withCallback"])]) {
            await $0.useNamespace($1)
        },
        client(
            "changeNamespace", .namespaces, weight: 3,
            [.id, .word(["renewing", "renewing", "renewing", "changing", "limiting", "indexing"])]
        ) { await $0.changeNamespace($1) },
        client("deprecateNamespace", .namespaces, rarely: .init(counts: 0...1, percents: 30...100), [.id]) {
            await $0.deprecateNamespace($1)
        },
    ]
}

extension Clients {
    /// Returns its id.
    private func describeNamespace(_ step: Plan.Step) async -> String? {
        await read(Temporal.DescribeNamespaceRequest(namespace: step.cast.namespace), step)?.namespaceInfo?.id
    }

    private func createNamespace(_ step: Plan.Step) async {
        let request = Temporal.RegisterNamespaceRequest(
            namespace: step.cast.namespace, workflowExecutionRetentionPeriod: .init(seconds: 86_400),
            data: outside.anyPlacement())
        await write(request, step)
    }

    /// A start shows whether the namespace is deprecated, if the name has had the same id before and after it.
    func useNamespace(_ step: Plan.Step) async {
        guard let id = await describeNamespace(step) else { return await createNamespace(step) }
        let tag = outside.nextTag()
        var request = Temporal.StartWorkflowExecutionRequest(ordered: tag, tag: tag, orders: "idle")
        request.namespace = step.cast.namespace
        if step[1] == "withCallback" { request.completionCallbacks = [Webhooks.callback(tag)] }
        let (sentAt, era) = (outside.now, outside.era)
        let result = await caller(of: step).send(request)
        guard await describeNamespace(step) == id, era == outside.era else { return }
        switch result {
        case .success: auditor.noteStart(in: request.namespace, id: id, sentAt: sentAt)
        case .failure(let status) where status.code == .failedPrecondition:
            auditor.noteRefusedStart(in: request.namespace, id: id, status.message)
        case .failure: break
        }
    }

    fileprivate func changeNamespace(_ step: Plan.Step) async {
        let name = step.cast.namespace
        guard let id = await describeNamespace(step) else { return await createNamespace(step) }
        switch step[1] {
        case "renewing":
            auditor.namespaces.doomedIDs.insert(id)
            await write(Temporal.DeleteNamespaceRequest(namespaceID: id), step)
            await createNamespace(step)
        case "limiting":
            await write(SetNamespaceLimitsRequest(namespace: name, limits: [NamespaceLimit.running.rawValue: 50]), step)
        case "indexing": await addAndRemoveAttribute(step)
        default:
            await write(
                Temporal.UpdateNamespaceRequest(namespace: name, updateInfo: .init(description: step.tag)), step)
        }
    }

    fileprivate func deprecateNamespace(_ step: Plan.Step) async {
        let (name, era) = (step.cast.namespace, outside.era)
        guard let id = await describeNamespace(step) else { return }
        auditor.namespaces.deprecatedNames.insert(name)
        guard await write(Temporal.DeprecateNamespaceRequest(namespace: name), step) != nil,
            await describeNamespace(step) == id, era == outside.era
        else { return }
        auditor.namespaces.deprecationTimes[id] = outside.now
    }

    /// The addition is sent once, because a late copy would add the attribute again.
    private func addAndRemoveAttribute(_ step: Plan.Step) async {
        let (name, attribute, era) = (step.cast.namespace, "Note\(step.number)", outside.era)
        let addition = Temporal.AddSearchAttributesRequest(searchAttributes: [attribute: .keyword], namespace: name)
        guard case .success = await caller(of: step).send(addition, patience: 0),
            await write(Temporal.RemoveSearchAttributesRequest(searchAttributes: [attribute], namespace: name), step)
                != nil,
            await read(Temporal.ListSearchAttributesRequest(namespace: name), step)?.customAttributes[attribute] != nil,
            era == outside.era
        else { return }
        auditor.report(.acknowledgedActs, "\(step.tag) has not removed \(attribute) from \(name)")
    }
}
