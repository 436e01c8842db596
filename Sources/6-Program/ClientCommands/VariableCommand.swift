import FoundationEssentials
import RaftoralArguments
import RaftoralMessages

package struct VariableCommand: NamedCommand {
    package static let info = CommandInfo(
        name: "variable", summary: "Read and write cluster-wide replicated variables.",
        subcommands: [Put.self, Get.self, CompareAndSwap.self, Delete.self])

    struct Put: ClientCommand {
        static let info = CommandInfo(
            name: "put", summary: "Write a variable.")
        @Include var options: ClientOptions
        @Include var variable: KeyAndValue

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let answer = try await client.write(
                PutRequest(key: variable.key, value: Array(variable.value.utf8), requestID: UUID().uuidString))
            client.report(["revision": answer.revision], "revision \(answer.revision)")
        }
    }

    struct Get: ClientCommand {
        static let info = CommandInfo(name: "get", summary: "Read a variable.")
        @Include var options: ClientOptions
        @Argument(help: "The variable's key.") var key: String
        @Flag(help: "Read a node's own state, which may be slightly old, without asking the leader.") var stale =
            false

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let answer = try await client.call(GetRequest(key: key, stale: stale))
            guard answer.found else { throw ClientFailure("there is no variable '\(key)'", .notFound) }
            switch options.output {
            case .table: Console.data(answer.value)
            case .json: Console.json(VariableView(key: key, value: answer.value, revision: answer.revision))
            }
        }
    }

    struct CompareAndSwap: ClientCommand {
        static let info = CommandInfo(
            name: "cas", summary: "Write a variable if its revision is still the expected one.")
        @Include var options: ClientOptions
        @Include var variable: KeyAndValue
        @Option(help: "The expected revision; 0: only if the variable does not exist.") var revision: UInt64

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let answer = try await client.write(
                CompareAndSwapRequest(
                    key: variable.key, expectedRevision: revision, value: Array(variable.value.utf8),
                    requestID: UUID().uuidString))
            guard answer.swapped else {
                throw ClientFailure(
                    "'\(variable.key)' was not changed: its revision is \(answer.revision), not \(revision)"
                        + "\n  • Read the variable again, and use its new revision.")
            }
            client.report(["revision": answer.revision], "revision \(answer.revision)")
        }
    }

    struct Delete: ClientCommand {
        static let info = CommandInfo(name: "delete", summary: "Delete a variable.")
        @Include var options: ClientOptions
        @Argument(help: "The variable's key.") var key: String

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let answer = try await client.write(DeleteRequest(key: key, requestID: UUID().uuidString))
            client.report(["existed": answer.existed], answer.existed ? "deleted" : "there was no such variable")
        }
    }
}

/// A key and what it is to hold. The parser would take a value such as -5 for an option that it does not know.
struct KeyAndValue: ArgumentGroup {
    @Unrecognized(isRequired: true, help: Help("The variable's key, and its new value.", valueName: "key> <value"))
    var words: [String]

    var key: String { texts[0] }
    var value: String { texts[1] }

    /// Options end at the first '--'.
    private var optionsEnd: Int { words.firstIndex(of: "--") ?? words.endIndex }
    private var texts: [String] { Array(words[..<optionsEnd] + words[optionsEnd...].dropFirst()) }

    func validate() throws {
        if let option = words[..<optionsEnd].first(where: { $0.hasPrefix("-") && !$0.isNegativeNumber }) {
            throw VariableCommand.CompareAndSwap.unknownFlag(option)
        }
        guard texts.count > 1 else { throw UsageError("Missing expected argument '<value>'") }
        if texts.count > 2 { throw UsageError("Unexpected argument '\(texts[2])'") }
    }
}

private struct VariableView: Encodable {
    var key: String
    var value: String
    /// When `value` cannot hold it, because it is no text.
    var valueBase64: String?
    var revision: UInt64

    init(key: String, value: [UInt8], revision: UInt64) {
        self.key = key
        self.value = String(decoding: value, as: UTF8.self)
        valueBase64 = String(validating: value, as: UTF8.self) == nil ? Data(value).base64EncodedString() : nil
        self.revision = revision
    }
}
