import ArgumentParser
import FoundationEssentials
import RaftoralTemporalMessages

extension WorkflowCommands {
    struct Count: ClientCommand {
        static let configuration = CommandConfiguration(
            abstract: "Count the runs of workflows.",
            discussion:
                "For example: raftoral workflow count --query \"WorkflowType = 'order' GROUP BY ExecutionStatus\"")

        @OptionGroup var options: ClientOptions
        @OptionGroup var scope: NamespaceOption
        @Option(name: .shortAndLong, help: "Only runs that match this list filter of Temporal.") var query: String = ""

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let answer = try await client.call(
                Temporal.CountWorkflowExecutionsRequest(namespace: scope.name, query: query))
            let groups = answer.groups.map { CountView.Group(values: $0.groupValues.map(Self.text), count: $0.count) }
            guard options.output == .table else { return Console.json(CountView(count: answer.count, groups: groups)) }
            guard !groups.isEmpty else { return Console.out("\(answer.count)") }
            Console.table(["GROUP", "COUNT"], groups.map { [$0.values.joined(separator: ", "), "\($0.count)"] })
            Console.out("total: \(answer.count)")
        }

        private static func text(of value: Temporal.Payload) -> String {
            (try? JSONDecoder().decode(String.self, from: Data(value.data)))
                ?? String(decoding: value.data, as: UTF8.self)
        }
    }
}

private struct CountView: Encodable {
    struct Group: Encodable {
        var values: [String]
        var count: Int64
    }

    var count: Int64
    var groups: [Group]
}
