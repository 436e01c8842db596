import RaftoralEngine
import RaftoralOperatorMessages
import RaftoralRouter
import RaftoralTemporalMessages

// The names and types of search attributes, for those who build filters from them. A run may have others, too.
extension VisibilityCalls {
    private static func problem(changing names: [String]) -> String? {
        if names.isEmpty { return "SearchAttributes are not set on request." }
        return names.filter { Column(rawValue: $0) != nil }.min().map {
            "search attribute \($0) is built in: use another name"
        }
    }

    func getSearchAttributes(_ call: any ServiceCall, _ request: Temporal.GetSearchAttributesRequest) {
        workflows.read(for: call) { engine in
            call.respond(
                Temporal.GetSearchAttributesResponse(
                    keys: engine.namespaces.standard.record.searchAttributes.merging(AttributeNames.system) { $1 }))
        }
    }

    func listSearchAttributes(_ call: any ServiceCall, _ request: Temporal.ListSearchAttributesRequest) {
        workflows.read(request.namespaceName, for: call) { namespace in
            call.respond(
                Temporal.ListSearchAttributesResponse(
                    customAttributes: namespace.record.searchAttributes, systemAttributes: AttributeNames.system))
        }
    }

    func addSearchAttributes(_ call: any ServiceCall, _ request: Temporal.AddSearchAttributesRequest) {
        let untyped = request.searchAttributes.filter { $0.value.name == nil }.keys.min()
        // Registering one of Temporal's predefined attributes with its own type does no harm.
        let retyped = request.searchAttributes.filter { AttributeNames.system[$0.key] ?? $0.value != $0.value }.keys
            .min()
        let problem =
            Self.problem(changing: Array(request.searchAttributes.keys))
            ?? untyped.map { "search attribute \($0) has no known type: give it one, such as Keyword" }
            ?? retyped.map { "search attribute \($0) is built in with another type: use another name" }
        guard call.accept(unless: problem) else { return }
        workflows.changeSettings(
            .searchAttributes(added: request.searchAttributes), in: request.namespaceName, for: call)
    }

    func removeSearchAttributes(_ call: any ServiceCall, _ request: Temporal.RemoveSearchAttributesRequest) {
        // Earlier releases let users register the names of built-in attributes.
        let registered = workflows.engine.namespaces[request.namespaceName]?.record.searchAttributes ?? [:]
        let unregistered = request.searchAttributes.filter { registered[$0] == nil }
        if unregistered.count == request.searchAttributes.count {
            guard call.accept(unless: Self.problem(changing: unregistered)) else { return }
        }
        workflows.changeSettings(
            .searchAttributes(removed: request.searchAttributes), in: request.namespaceName, for: call)
    }
}
