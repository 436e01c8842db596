import FoundationEssentials
import RaftoralArguments
import RaftoralOperatorMessages
import RaftoralTemporalMessages

extension WorkflowCommands {
    struct Count: ClientCommand {
        static let info = CommandInfo(
            name: "count", summary: "Count the runs of workflows.",
            details:
                "For example: raftoral workflow count --query \"WorkflowType = 'order' GROUP BY ExecutionStatus\"")

        @Include var options: ClientOptions
        @Include var scope: NamespaceOption
        @Option("--query -q", help: "Only runs that match this list filter of Temporal.") var query: String = ""

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let answer = try await client.call(
                Temporal.CountWorkflowExecutionsRequest(namespace: scope.name, query: query))
            await client.warnOfUnknownNames(in: query, scope.name)
            CountView(answer.count, groups: answer.groups.map { ($0.groupValues, $0.count) }).show(options.output)
        }
    }
}

struct CountView: Encodable {
    private struct Group: Encodable {
        var values: [String]
        var count: Int64
    }

    private var count: Int64
    private var groups: [Group]

    init(_ count: Int64, groups: [(values: [Temporal.Payload], count: Int64)]) {
        (self.count, self.groups) = (count, groups.map { Group(values: $0.values.map(Self.text), count: $0.count) })
    }

    func show(_ format: OutputFormat) {
        guard format == .table else { return Console.json(self) }
        guard !groups.isEmpty else { return Console.out("\(count)") }
        Console.table(["GROUP", "COUNT"], groups.map { [$0.values.joined(separator: ", "), "\($0.count)"] })
        Console.out("total: \(count)")
    }

    private static func text(of value: Temporal.Payload) -> String {
        (try? JSONDecoder().decode(String.self, from: Data(value.data))) ?? String(decoding: value.data, as: UTF8.self)
    }
}
