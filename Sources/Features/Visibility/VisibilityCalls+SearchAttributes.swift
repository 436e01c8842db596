import RaftoralRouter
import RaftoralTemporalMessages

// The names and types of search attributes, for those who build filters from them. A run may have others, too.
extension VisibilityCalls {
    private static let system: [String: Temporal.IndexedValueType] = [
        "WorkflowId": .keyword, "RunId": .keyword, "WorkflowType": .keyword, "TaskQueue": .keyword,
        "ExecutionStatus": .keyword, "StartTime": .datetime, "CloseTime": .datetime, "ExecutionTime": .datetime,
        "HistoryLength": .int, "HistorySizeBytes": .int, "ExecutionDuration": .int,
    ]

    private static let types: [Temporal.IndexedValueType] = [
        .text, .keyword, .int, .double, .bool, .datetime, .keywordList,
    ]

    private static func problem(changing names: [String]) -> String? {
        if names.isEmpty { return "SearchAttributes are not set on request." }
        return names.filter { system[$0] != nil }.min().map { "search attribute \($0) is built in: use another name" }
    }

    func getSearchAttributes(_ call: any ServiceCall, _ request: Temporal.GetSearchAttributesRequest) {
        workflows.read(for: call) { engine in
            call.respond(
                Temporal.GetSearchAttributesResponse(keys: engine.searchAttributes.merging(Self.system) { $1 }))
        }
    }

    func listSearchAttributes(_ call: any ServiceCall, _ request: Temporal.ListSearchAttributesRequest) {
        workflows.read(for: call) { engine in
            call.respond(
                Temporal.ListSearchAttributesResponse(
                    customAttributes: engine.searchAttributes, systemAttributes: Self.system))
        }
    }

    func addSearchAttributes(_ call: any ServiceCall, _ request: Temporal.AddSearchAttributesRequest) {
        let untyped = request.searchAttributes.filter { !Self.types.contains($0.value) }.keys.min()
        let problem =
            Self.problem(changing: Array(request.searchAttributes.keys))
            ?? untyped.map { "search attribute \($0) has no known type: give it one, such as Keyword" }
        guard call.accept(unless: problem) else { return }
        workflows.execute(.searchAttributes(.init(added: request.searchAttributes)), for: call) { _ in
            Temporal.AddSearchAttributesResponse()
        }
    }

    func removeSearchAttributes(_ call: any ServiceCall, _ request: Temporal.RemoveSearchAttributesRequest) {
        // Earlier releases let users register the names of built-in attributes.
        let unregistered = request.searchAttributes.filter { workflows.engine.searchAttributes[$0] == nil }
        if unregistered.count == request.searchAttributes.count {
            guard call.accept(unless: Self.problem(changing: unregistered)) else { return }
        }
        workflows.execute(.searchAttributes(.init(removed: request.searchAttributes)), for: call) { _ in
            Temporal.RemoveSearchAttributesResponse()
        }
    }
}
