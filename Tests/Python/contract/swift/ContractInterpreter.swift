import Foundation
import Raftoral
import RaftoralWorker

/// Usage: contract-interpreter serve|check ADDRESSES VERSION LEASE_SECONDS [PORT], in the folder of a round.
/// With a port, it serves as a node without a vote, and otherwise as a worker.
@main
struct ContractInterpreter {
    static let version = CommandLine.arguments[3]
    /// A stop cancels the steps that still run a second before the end of this time.
    private static let grace = Duration.seconds(2)

    static func main() async throws {
        let words = CommandLine.arguments
        let peers = words[2].split(separator: ",").compactMap { HostPort(String($0)) }
        let plan = try JSONDecoder().decode(Plan.self, from: Data(contentsOf: URL(fileURLWithPath: "plan.json")))
        var registry = WorkflowRegistry()
        registry.register(Program(plan: plan))
        registry.register(Account())
        if words[1] == "check" {
            try await check(plan, at: peers)
        } else if words.count > 5, let address = HostPort("127.0.0.1:\(words[5])") {
            try await serveAsNode(registry, at: address, beside: peers)
        } else {
            var configuration = WorkerConfiguration(peers: peers)
            configuration.lease = .seconds(Int(words[4]) ?? 0)
            configuration.shutdownGrace = grace
            try await WorkflowWorker(configuration, registry: registry).serveUntilTerminated()
        }
    }

    /// Prints the verdict in the form of the SDKs' checks.
    private static func check(_ plan: Plan, at peers: [HostPort]) async throws {
        let report = try await RaftoralClient(peers: peers).checkReplay(with: Program(plan: plan), Account())
        for run in report.divergences {
            print("runs of \(run.type): 1 would stall, such as '\(run.workflowID)'\n  \(run.reason)")
        }
        print("Checked \(report.checkedCount) runs")
    }

    private static func serveAsNode(_ registry: WorkflowRegistry, at address: HostPort, beside peers: [HostPort])
        async throws
    {
        var configuration = NodeConfiguration(
            address: address, dataDirectory: "node-\(address.port)", peers: peers, discoveryTimeoutSeconds: 300)
        configuration.isNonVoter = true
        let (terminations, continuation) = AsyncStream.makeStream(of: Void.self)
        signal(SIGTERM, SIG_IGN)
        let source = DispatchSource.makeSignalSource(signal: SIGTERM, queue: .global())
        source.setEventHandler { @Sendable in continuation.finish() }
        source.resume()
        defer { source.cancel() }
        let thread = try LoopThread()
        let node = try await RunningNode.start(configuration, on: thread.loop) { $0 = registry }
        print("serving")
        fflush(nil)
        for await _ in terminations {}
        await node.shutdown(grace: grace)
        await thread.end()
    }
}
