import Logging
import Raftoral
import RaftoralTesting

struct Talk: Workflow {
    func run(_ word: String, _ context: Context<Self>) async throws -> String {
        guard !word.isEmpty else { throw WorkflowFailure("nothing to say") }
        context.logger.info("says \(word)")
        return word
    }
}

/// Prints what is the same in each run of the program.
struct Printer: LogHandler {
    let label: String
    var logLevel = Logger.Level.info { didSet { print(label, "has the level", logLevel) } }
    var metadata: Logger.Metadata = [:]

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        print(
            label, event.level, event.source, event.message,
            metadata.merging(event.metadata ?? [:]) { $1 }.keys.sorted())
    }
}

/// Shows what reaches `LoggingSystem` from nodes that are given no logger.
@main
struct Program {
    static func main() async throws {
        LoggingSystem.bootstrap { Printer(label: $0) }
        let thread = try LoopThread()
        let configuration = NodeConfiguration(
            address: HostPort(host: "127.0.0.1", port: 0), dataDirectory: "/data", bootstrap: true)
        let node = try await RunningNode.start(configuration, on: thread.loop, disk: MemoryDisk()) {
            $0.register(Talk())
        }
        // The node logs this failure.
        _ = try? await node.start(Talk.self, "").result()
        _ = try await node.start(Talk.self, "hello").result()
        await node.shutdown()
        await thread.end()
        try await withTestCluster(Talk()) { cluster, _ in _ = try await cluster.start(Talk.self, "test").result() }
    }
}
