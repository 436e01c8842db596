import RaftoralArguments
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// `raftoral search-attribute …`, by the calls of Temporal's API.
package struct SearchAttributeCommand: NamedCommand {
    package static let info = CommandInfo(
        name: "search-attribute", summary: "Manage the attributes by which filters find workflows.",
        subcommands: [Create.self, List.self, Delete.self])

    enum Kind: String, Choice {
        case text = "Text"
        case keyword = "Keyword"
        case int = "Int"
        case double = "Double"
        case bool = "Bool"
        case datetime = "Datetime"
        case keywordList = "KeywordList"

        var type: Temporal.IndexedValueType {
            switch self {
            case .text: .text
            case .keyword: .keyword
            case .int: .int
            case .double: .double
            case .bool: .bool
            case .datetime: .datetime
            case .keywordList: .keywordList
            }
        }
    }

    struct Create: ClientCommand {
        static let info = CommandInfo(
            name: "create", summary: "Register a search attribute in a namespace.",
            details: "For example: raftoral search-attribute create Customer --type Keyword")

        @Include var options: ClientOptions
        @Argument(help: "The attribute's name.") var name: String
        @Option(help: "The type of its values.") var type: Kind
        @Include var scope: NamespaceOption

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            try await client.write(
                Temporal.AddSearchAttributesRequest(searchAttributes: [name: type.type], namespace: scope.name))
            // Temporal's API accepts a name that exists, and keeps its type.
            let all = try await client.call(Temporal.ListSearchAttributesRequest(namespace: scope.name))
            let view = AttributeRow(name, all.customAttributes[name] ?? type.type, isCustom: true)
            guard view.type == type.rawValue else {
                throw ClientFailure("search attribute \(name) already has the type \(view.type): choose another name")
            }
            client.report(view, "✓ search attribute \(name) is registered as \(view.type)")
        }
    }

    struct List: ClientCommand {
        static let info = CommandInfo(
            name: "list", summary: "List the custom search attributes, and then the built-in ones.")

        @Include var options: ClientOptions
        @Include var scope: NamespaceOption

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let all = try await client.call(Temporal.ListSearchAttributesRequest(namespace: scope.name))
            func rows(_ types: [String: Temporal.IndexedValueType], isCustom: Bool) -> [AttributeRow] {
                types.map { AttributeRow($0.key, $0.value, isCustom: isCustom) }.sorted { $0.name < $1.name }
            }
            let views = rows(all.customAttributes, isCustom: true) + rows(all.systemAttributes, isCustom: false)
            client.list("searchAttributes", views, ["NAME", "TYPE", "ORIGIN"]) {
                [$0.name, $0.type, $0.isCustom ? "custom" : "built-in"]
            }
        }
    }

    struct Delete: ClientCommand {
        static let info = CommandInfo(
            name: "delete", summary: "Delete a custom search attribute.", aliases: ["remove"])

        @Include var options: ClientOptions
        @Argument(help: "The attribute's name.") var name: String
        @Flag("--yes -y", help: "Confirm the deletion.") var yes = false
        @Include var scope: NamespaceOption

        func validate() throws {
            guard !yes else { return }
            throw UsageError(
                "Filters and workflows that still use the attribute will get errors. Confirm with --yes.")
        }

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let all = try await client.call(Temporal.ListSearchAttributesRequest(namespace: scope.name))
            guard all.customAttributes[name] != nil else {
                throw ClientFailure(
                    "namespace \(scope.name) has no custom search attribute '\(name)'"
                        + "\n  • 'raftoral search-attribute list' lists them.", .notFound)
            }
            try await client.delete(
                Temporal.RemoveSearchAttributesRequest(searchAttributes: [name], namespace: scope.name))
            client.report(["deleted": name], "✓ search attribute \(name) is deleted")
        }
    }
}

private struct AttributeRow: Encodable {
    var name, type: String
    var isCustom: Bool

    init(_ name: String, _ type: Temporal.IndexedValueType, isCustom: Bool) {
        (self.name, self.isCustom) = (name, isCustom)
        self.type = SearchAttributeCommand.Kind.allCases.first { $0.type == type }?.rawValue ?? "\(type)"
    }
}
