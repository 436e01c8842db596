import Glibc
import RaftoralArguments
import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

extension OnMaxAttempts: Choice {}

/// `raftoral namespace …`, by the calls of Temporal's API. Quotas and usage have calls of their own.
package struct NamespaceCommand: NamedCommand {
    package static let info = CommandInfo(
        name: "namespace", summary: "Create, show, change and delete namespaces.",
        details: "A namespace has its own workflow ids, task queues, search attributes and retention.",
        subcommands: [Create.self, Describe.self, List.self, Update.self, Deprecate.self, Delete.self])

    struct Name: ArgumentGroup {
        @Argument(help: "The namespace's name.") var name: String

        // A node would take it for 'default'.
        func validate() throws { if name.isEmpty { throw UsageError("The name of the namespace is empty.") } }
    }

    struct Details: ArgumentGroup {
        @Option(help: "What the namespace is for.") var description: String = ""
        @Option(help: "The email address of its owner.") var email: String = ""
        @Option(help: "KEY=VALUE, stored with the namespace. May be repeated.") var data: [String] = []
        @Option(
            help: Help(
                "Export ended workflows to cold storage before retention deletes them: on, off, or a --cold-storage of the nodes.",
                valueName: "location"))
        var export: String?
        @Option(help: "What happens when a step has used up its attempts. The step or its app can override this.")
        var onMaxAttempts: OnMaxAttempts?

        var archival: Temporal.ArchivalState { export.map { $0 == "off" ? .disabled : .enabled } ?? .unspecified }
        var archivalURI: String { export == "on" || export == "off" ? "" : export ?? "" }

        func validate() throws {
            if export == "" {
                throw UsageError("--export is empty: give on, off, or a --cold-storage of the nodes.")
            }
            guard let text = data.first(where: { !$0.contains("=") || $0.hasPrefix("=") }) else { return }
            throw UsageError("--data is KEY=VALUE, not '\(text.escapingControls())'.")
        }

        var pairs: [String: String] {
            let pairs = data.map { (String($0.prefix { $0 != "=" }), String($0.drop { $0 != "=" }.dropFirst())) }
            return Dictionary(pairs + (onMaxAttempts.map { [(namespaceOnMaxAttemptsKey, $0.rawValue)] } ?? [])) { $1 }
        }
    }

    struct Create: ClientCommand {
        static let info = CommandInfo(name: "create", summary: "Register a namespace.")

        @Include var options: ClientOptions
        @Include var target: Name
        @Option(
            help: .duration("How long ended runs are kept, such as 30d, 12h or forever."), transform: TimeSpan.argument)
        var retention = TimeSpan.forever
        @Option(help: Help("The workflow group that gets the namespace. The default is 1.", valueName: "id"))
        var group: UInt64?
        @Option(
            help: Help(
                "Spread its workflows evenly over these groups, such as 1,2,3. The first one is its home.",
                valueName: "ids"))
        var groups: String?
        @Include var details: Details
        @Include(title: "Quotas and limits, for an admin of the whole cluster") var limits: NamespaceLimitOptions

        func validate() throws {
            guard let groups else { return }
            guard group == nil else { throw UsageError("Give either --group or --groups.") }
            guard [GroupID](placement: groups) == nil else { return }
            throw UsageError(
                "--groups must list up to \(HashRange.shardCountMax) different groups, such as 1,2,3, not '\(groups.escapingControls())'."
            )
        }

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            var request = Temporal.RegisterNamespaceRequest(
                namespace: target.name, description: details.description, ownerEmail: details.email,
                workflowExecutionRetentionPeriod: .init(seconds: retention.seconds), data: details.pairs,
                historyArchivalState: details.archival, historyArchivalUri: details.archivalURI)
            if let group { request.data[namespaceGroupKey] = "\(group)" }
            if let groups { request.data[namespaceGroupKey] = groups }
            try await client.write(request)
            do throws(ClientFailure) { try await client.set(limits, of: target.name) } catch {
                throw ClientFailure(
                    "namespace \(target.name) is created, but may lack its limits: \(error.text)"
                        + "\n  • 'raftoral namespace update' sets them.", error.exit)
            }
            try await client.confirm(target.name, "is created")
        }
    }

    struct Describe: ClientCommand {
        static let info = CommandInfo(
            name: "describe", summary: "Show a namespace with its usage and limits.")

        @Include var options: ClientOptions
        @Include var target: Name

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            var view = try await client.namespace(target.name)
            view.usage = await client.usage(.init(namespace: target.name), "the usage").map(NamespaceUsageView.init)
            guard options.output == .table else { return Console.json(view) }
            Console.show("\(view.name), id \(view.id): \(view.state)")
            Console.show(view.keeping)
            if !view.description.isEmpty { Console.show("description \(view.description)") }
            if !view.email.isEmpty { Console.show("email \(view.email)") }
            for (key, value) in view.data.sorted(by: <) { Console.show("data \(key)=\(value)") }
            view.usage?.show()
        }
    }

    struct List: ClientCommand {
        static let info = CommandInfo(name: "list", summary: "List the namespaces.")

        @Include var options: ClientOptions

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
        static let info = CommandInfo(
            name: "update",
            summary: "Change the retention, the details, the quotas or the limits of a namespace.",
            details:
                "Shortening the retention permanently deletes older ended runs. The command counts them, and asks for confirmation on a terminal."
        )

        @Include var options: ClientOptions
        @Include var target: Name
        @Option(
            help: .duration("How long ended runs are kept, such as 30d, 12h or forever."), transform: TimeSpan.argument)
        var retention: TimeSpan?
        @Include var details: Details
        @Include(title: "Quotas and limits, for an admin of the whole cluster") var limits: NamespaceLimitOptions
        @Flag("--yes -y", help: "Do not ask before a shorter retention deletes runs.") var yes = false

        private var changesDetails: Bool {
            retention != nil || !details.description.isEmpty || !details.email.isEmpty || !details.pairs.isEmpty
                || details.export != nil
        }

        func validate() throws {
            guard !changesDetails, limits.values.isEmpty else { return }
            throw UsageError(
                "Give what to change: --retention, --description, --email, --data, --export, or a limit such as --max-running."
            )
        }

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let request = Temporal.UpdateNamespaceRequest(
                namespace: target.name,
                updateInfo: .init(description: details.description, ownerEmail: details.email, data: details.pairs),
                config: .init(
                    workflowExecutionRetentionTtl: retention.map { .init(seconds: $0.seconds) },
                    historyArchivalState: details.archival, historyArchivalUri: details.archivalURI))
            let expiredCount = try await confirmRetention(client)
            // The limits need the higher role, so a refusal comes before any run is deleted.
            try await client.set(limits, of: target.name)
            do throws(ClientFailure) { if changesDetails { try await client.write(request) } } catch {
                throw limits.values.isEmpty
                    ? error : ClientFailure("only the limits are set: \(error.text)", error.exit)
            }
            try await client.confirm(target.name, "is updated", expiredCount: expiredCount)
        }

        /// Returns how many runs a shorter retention deletes. It is nil for another change, and if the node does not tell.
        private func confirmRetention(_ client: ClusterClient) async throws(ClientFailure) -> Int64? {
            guard details.archival != .enabled, self.retention != nil || details.export != nil else { return nil }
            let view = try await client.namespace(target.name)
            let present = view.retentionSeconds ?? TimeSpan.forever.seconds
            let retention = self.retention ?? TimeSpan(seconds: present)
            // With cold storage, runs are lost only if it is turned off while they wait for it.
            guard view.coldStorage == nil ? retention.seconds < present : details.archival == .disabled else {
                return nil
            }
            let request = GetNamespaceUsageRequest(namespace: target.name, retentionSeconds: retention.seconds)
            let count = await client.usage(request, "the number of expiring runs")?.expiringCount
            // A script that redirects any stream has nobody to answer.
            let isTerminal = [STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO].allSatisfy { isatty($0) != 0 }
            guard count != 0, !yes, isTerminal, options.output == .table else { return count }
            let effect =
                "A retention of \(retention) deletes \(count.map(endedRuns) ?? "all older runs") of namespace \(target.name) at once."
            Console.show(effect)
            guard Console.asks("to delete them") else {
                throw ClientFailure("namespace \(target.name) is unchanged: answer yes, or give --yes")
            }
            return count
        }
    }

    struct Deprecate: ClientCommand {
        static let info = CommandInfo(
            name: "deprecate", summary: "Refuse new workflows in a namespace. Running ones continue.")

        @Include var options: ClientOptions
        @Include var target: Name

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            try await client.write(Temporal.DeprecateNamespaceRequest(namespace: target.name))
            try await client.confirm(target.name, "is deprecated")
        }
    }

    struct Delete: ClientCommand {
        static let info = CommandInfo(
            name: "delete", summary: "Delete a namespace with its objects and all workflows, also running ones.")

        @Include var options: ClientOptions
        @Include var target: Name
        @Option(help: "The namespace's id, if a recovery has left two with this name.") var id: String?
        @Flag("--yes -y", help: "Confirm the deletion. Only a backup brings anything back.") var yes =
            false

        func validate() throws {
            guard !yes else { return }
            throw UsageError(
                "This deletes all workflows of the namespace, also running ones, and the states of its objects. Confirm it with --yes."
            )
        }

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            // By its id: a repetition of the call must not delete a newer namespace of that name.
            let request = Temporal.DescribeNamespaceRequest(namespace: id == nil ? target.name : "", id: id ?? "")
            let view = NamespaceView(try await client.call(request))
            guard view.name.isExactly(target.name) else {
                throw ClientFailure(
                    "the id \(view.id) belongs to namespace \(view.name), so nothing is deleted: check --id")
            }
            try await client.delete(Temporal.DeleteNamespaceRequest(namespaceID: view.id))
            client.report(["name": view.name, "id": view.id], "✓ namespace \(view.name) is deleted")
        }
    }
}

extension ClusterClient {
    fileprivate func namespace(_ name: String) async throws(ClientFailure) -> NamespaceView {
        NamespaceView(try await call(Temporal.DescribeNamespaceRequest(namespace: name)))
    }

    fileprivate func confirm(_ name: String, _ change: String, expiredCount: Int64? = nil) async throws(ClientFailure) {
        var view = try await namespace(name)
        view.expiredRuns = expiredCount
        let deletion = expiredCount.flatMap { $0 > 0 ? "; \(endedRuns($0)) deleted" : nil } ?? ""
        report(view, "✓ namespace \(name) \(change); \(view.keeping)\(deletion)")
    }

    fileprivate func set(_ limits: NamespaceLimitOptions, of name: String) async throws(ClientFailure) {
        if !limits.values.isEmpty { try await write(SetNamespaceLimitsRequest(namespace: name, limits: limits.values)) }
    }

    /// Some roles may not make the call. The rest of the command works without it.
    fileprivate func usage(_ request: GetNamespaceUsageRequest, _ subject: String) async -> GetNamespaceUsageResponse? {
        do { return try await call(request) } catch {
            Console.error("! \(subject) is not known: \(error.text.prefix { $0 != "\n" })".escapingControls())
            return nil
        }
    }
}

private func endedRuns(_ count: Int64) -> String { counted(count, "ended run") }

private struct NamespaceView: Encodable {
    var name, id, state, retention, description, email: String
    /// Nil: ended runs stay.
    var retentionSeconds: Int64?
    var data: [String: String]
    var usage: NamespaceUsageView?
    /// The runs that a shorter retention has deleted.
    var expiredRuns: Int64?
    var coldStorage: String?

    var keeping: String { "retention \(retention)" + (coldStorage.map { ", then cold storage in \($0)" } ?? "") }

    init(_ answer: Temporal.DescribeNamespaceResponse) {
        let info = answer.namespaceInfo ?? .init()
        let span = TimeSpan(seconds: answer.config?.workflowExecutionRetentionTtl?.seconds ?? 0)
        (name, id, description, email, data) = (info.name, info.id, info.description, info.ownerEmail, info.data)
        state = info.state == .deprecated ? "deprecated" : "registered"
        retention = answer.config?.workflowExecutionRetentionTtl == nil ? "unknown" : span.description
        coldStorage = answer.config?.historyArchivalState == .enabled ? answer.config?.historyArchivalUri : nil
        retentionSeconds = span.seconds < TimeSpan.forever.seconds ? span.seconds : nil
    }
}
