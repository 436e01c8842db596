import RaftoralEngine
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// A workflow replaces a search attribute and a memo, and an operator changes its priority. Lists and descriptions follow.
/// Then the operator adds a second attribute, and removes it.
enum AttributeScenario {
    static let rule = "lists and descriptions have the newest attributes and options of a run"

    /// All plays share the attribute, because a namespace may have only so many.
    private static let attribute = "ScenarioStage"

    static func write(_ script: Script) {
        let name = script.name
        func attributes(_ stage: String) -> Temporal.SearchAttributes {
            .init(indexedFields: [attribute: .init(text: "\(name)-\(stage)", type: "Keyword")])
        }
        func memo(_ text: String) -> [UInt8] { Temporal.Payload(text: text, type: "Text").encoded() }
        func count(_ stage: String) -> Temporal.CountWorkflowExecutionsRequest {
            .init(namespace: "default", query: "\(attribute) = '\(name)-\(stage)'")
        }
        var start = script.client.startRequest(name)
        start.searchAttributes = attributes("old")
        start.memo = .init(fields: ["kept": memo("old"), "changed": memo("old")])
        let priority = Temporal.Priority(priorityKey: 2).encoded()

        script.call(Temporal.AddSearchAttributesRequest(searchAttributes: [attribute: .keyword], namespace: "default"))
        script.call(start)
        script.wait(for: "its first attribute in a list", asking: count("old")) { $0.count == 1 }
        script.call(
            Temporal.UpdateWorkflowExecutionOptionsRequest(
                namespace: "default", workflowExecution: .init(workflowID: name),
                workflowExecutionOptions: .init(priority: priority), updateMask: .init(paths: ["priority"])))
        script.call(Temporal.ResetStickyTaskQueueRequest(namespace: "default", execution: .init(workflowID: name)))
        script.serveWorkflows { _ in
            [
                .upsertWorkflowSearchAttributesCommandAttributes(.init(searchAttributes: attributes("new"))),
                .modifyWorkflowPropertiesCommandAttributes(
                    .init(upsertedMemo: .init(fields: ["changed": memo("new")]))),
                .completeWorkflowExecutionCommandAttributes(.init()),
            ]
        }
        script.wait(for: "its second attribute in a list", asking: count("new")) { $0.count == 1 }
        script.call(count("old")) { script.require($0.count == 0, "a list finds the run by its old attribute") }
        script.call(script.describe(name)) {
            let fields = (try? Temporal.Memo(decoding: $0.workflowExecutionInfo?.memo ?? []))?.fields
            script.require(fields == ["kept": memo("old"), "changed": memo("new")], "the run has another memo")
            script.require($0.workflowExecutionInfo?.priority == priority, "the run has another priority")
        }
        addAndRemoveAttribute(script)
    }

    private static func addAndRemoveAttribute(_ script: Script) {
        let removed = "Removed" + script.name.filter(\.isNumber)
        script.call(Temporal.AddSearchAttributesRequest(searchAttributes: [removed: .keyword], namespace: "default"))
        script.call(Temporal.RemoveSearchAttributesRequest(searchAttributes: [removed], namespace: "default"))
        script.call(Temporal.ListSearchAttributesRequest(namespace: "default")) {
            script.require($0.customAttributes[attribute] == .keyword, "another attribute is removed")
            // Under faults a late copy of the first call may add the attribute again.
            script.require($0.customAttributes[removed] == nil || !script.client.isCalm, "a removed attribute stays")
        }
    }
}
