import ArgumentParser
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// `raftoral namespace …`, by the calls of Temporal's API.
package struct NamespaceCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "namespace", abstract: "Create, show, change and delete namespaces.",
        discussion: "A namespace has its own workflow ids, task queues, search attributes and retention.",
        subcommands: [Create.self, Describe.self, List.self, Update.self, Deprecate.self, Delete.self])

    package init() {}

    struct Name: ParsableArguments {
        @Argument(help: "The namespace's name.") var name: String

        // A node would take it for 'default'.
        func validate() throws { if name.isEmpty { throw ValidationError("The name of the namespace is empty.") } }
    }

    struct Details: ParsableArguments {
        @Option(help: "What the namespace is for.") var description: String = ""
        @Option(help: "The address of its owner.") var email: String = ""
        @Option(help: "KEY=VALUE, stored with the namespace. May be repeated.") var data: [String] = []

        func validate() throws {
            guard let text = data.first(where: { !$0.contains("=") || $0.hasPrefix("=") }) else { return }
            throw ValidationError("--data is KEY=VALUE, not '\(text.escapingControls())'.")
        }

        var pairs: [String: String] {
            let pairs = data.map { (String($0.prefix { $0 != "=" }), String($0.drop { $0 != "=" }.dropFirst())) }
            return Dictionary(pairs) { $1 }
        }
    }

    struct Create: ClientCommand {
        static let configuration = CommandConfiguration(abstract: "Register a namespace.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: Name
        @Option(help: "How long ended runs stay: 30d, 12h or forever, for example.", transform: TimeSpan.argument)
        var retention = TimeSpan.forever
        @OptionGroup var details: Details

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let request = Temporal.RegisterNamespaceRequest(
                namespace: target.name, description: details.description, ownerEmail: details.email,
                workflowExecutionRetentionPeriod: .init(seconds: retention.seconds), data: details.pairs)
            try await client.write(request)
            try await client.confirm(target.name, "is created")
        }
    }

    struct Describe: ClientCommand {
        static let configuration = CommandConfiguration(abstract: "Show a namespace.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: Name

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let view = try await client.namespace(target.name)
            guard options.output == .table else { return Console.json(view) }
            Console.show("\(view.name), id \(view.id): \(view.state)")
            Console.show("retention \(view.retention)")
            if !view.description.isEmpty { Console.show("description \(view.description)") }
            if !view.email.isEmpty { Console.show("email \(view.email)") }
            for (key, value) in view.data.sorted(by: <) { Console.show("data \(key)=\(value)") }
        }
    }

    struct List: ClientCommand {
        static let configuration = CommandConfiguration(abstract: "List the namespaces.")

        @OptionGroup var options: ClientOptions

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let pages = try await client.pages(next: \.nextPageToken) {
                Temporal.ListNamespacesRequest(pageSize: 100, nextPageToken: $0)
            }
            let views = pages.flatMap(\.namespaces).map(NamespaceView.init)
            client.list("namespaces", views, ["NAMESPACE", "STATE", "RETENTION", "DESCRIPTION"]) {
                [$0.name, $0.state, $0.retention, $0.description]
            }
        }
    }

    struct Update: ClientCommand {
        static let configuration = CommandConfiguration(
            abstract: "Change the retention or the details of a namespace.",
            discussion: "A shorter retention deletes the runs that ended earlier. A longer one brings none back.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: Name
        @Option(help: "How long ended runs stay: 30d, 12h or forever, for example.", transform: TimeSpan.argument)
        var retention: TimeSpan?
        @OptionGroup var details: Details

        func validate() throws {
            guard retention == nil, details.description.isEmpty, details.email.isEmpty, details.data.isEmpty else {
                return
            }
            throw ValidationError("Give what to change: --retention, --description, --email or --data.")
        }

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let request = Temporal.UpdateNamespaceRequest(
                namespace: target.name,
                updateInfo: .init(description: details.description, ownerEmail: details.email, data: details.pairs),
                config: retention.map { .init(workflowExecutionRetentionTtl: .init(seconds: $0.seconds)) })
            try await client.write(request)
            try await client.confirm(target.name, "is updated")
        }
    }

    struct Deprecate: ClientCommand {
        static let configuration = CommandConfiguration(
            abstract: "Refuse new workflows in a namespace. Those that run continue.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: Name

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            try await client.write(Temporal.DeprecateNamespaceRequest(namespace: target.name))
            try await client.confirm(target.name, "is deprecated")
        }
    }

    struct Delete: ClientCommand {
        static let configuration = CommandConfiguration(
            abstract: "Delete a namespace with all its workflows, also the running ones.")

        @OptionGroup var options: ClientOptions
        @OptionGroup var target: Name
        @Flag(name: .shortAndLong, help: "Confirm the deletion. Only a backup brings the workflows back.") var yes =
            false

        func validate() throws {
            guard !yes else { return }
            throw ValidationError(
                "This deletes all workflows of the namespace, also running ones. Confirm it with --yes.")
        }

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            // By its id: a repetition of the call must not delete a newer namespace of that name.
            let view = try await client.namespace(target.name)
            try await client.delete(Temporal.DeleteNamespaceRequest(namespaceID: view.id))
            client.report(["name": view.name, "id": view.id], "✓ namespace \(view.name) is deleted")
        }
    }
}

extension ClusterClient {
    fileprivate func namespace(_ name: String) async throws(ClientFailure) -> NamespaceView {
        NamespaceView(try await call(Temporal.DescribeNamespaceRequest(namespace: name)))
    }

    fileprivate func confirm(_ name: String, _ change: String) async throws(ClientFailure) {
        let view = try await namespace(name)
        report(view, "✓ namespace \(name) \(change); retention \(view.retention)")
    }
}

private struct NamespaceView: Encodable {
    var name, id, state, retention, description, email: String
    /// Nil: ended runs stay.
    var retentionSeconds: Int64?
    var data: [String: String]

    init(_ answer: Temporal.DescribeNamespaceResponse) {
        let info = answer.namespaceInfo ?? .init()
        let span = TimeSpan(seconds: answer.config?.workflowExecutionRetentionTtl?.seconds ?? 0)
        (name, id, description, email, data) = (info.name, info.id, info.description, info.ownerEmail, info.data)
        state = info.state == .deprecated ? "deprecated" : "registered"
        retention = span.description
        retentionSeconds = span.seconds < TimeSpan.forever.seconds ? span.seconds : nil
    }
}
