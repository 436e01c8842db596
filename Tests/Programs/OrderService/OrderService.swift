import Foundation
import Raftoral
import RaftoralTesting

/// The word after a flag of the command line.
func flag(_ name: String) -> String? { CommandLine.arguments.drop { $0 != name }.dropFirst().first }

/// Executes the workflows of this folder as a worker, or as a node with the flags of `raftoral` that tests start nodes with.
@main
struct OrderService {
    static let usage = """
        usage: order-service --address HOST:PORT [--bootstrap | --peers HOST:PORT [--spare] [--non-voter]] [--release 2]
               order-service --worker HOST:PORT,... [--namespace NAME] [--release 2]
               order-service --replay FILE
               order-service --stream ID --peers HOST:PORT,... [--after CURSOR]
        Workers and replays take --store FOLDER or --store s3://BUCKET/PREFIX.
        With --objects JSON, it has the code of Objects.swift instead, and --check replays the open runs with that.
        With --contract-values, a worker has the code of ContractValues.swift instead.
        """

    static func main() async throws {
        if let file = flag("--replay") {
            let world = World(path: "/dev/null")
            do {
                try await replay(
                    file, with: BuyOrder(world: world), Shipment(world: world), Count(), Relay(), store: Interop.store)
                print("same")
            } catch { print("\(error)") }
        } else if let id = flag("--stream"), let peers = flag("--peers") {
            try await Interop.printStream(of: id, at: peers.split(separator: ",").compactMap { HostPort(String($0)) })
        } else if CommandLine.arguments.contains("--check") {
            try await checkBank()
        } else if let peers = flag("--worker") {
            try await serveAsWorker(of: peers.split(separator: ",").compactMap { HostPort(String($0)) })
        } else if let address = flag("--address").flatMap({ HostPort($0) }) {
            try await serveAsNode(at: address)
        } else {
            print(usage)
        }
    }

    private static func register(in workflows: inout WorkflowRegistry) throws {
        guard BankOptions.given == nil else { return try workflows.registerBank() }
        let world = World(path: "world")
        workflows.register(BuyOrder(world: world, sendsReceipts: flag("--release") == "2"))
        workflows.register(Shipment(world: world))
        workflows.register(Count())
        workflows.register(Speaker())
        workflows.register(Duet())
        workflows.register(Relay())
        workflows.register(Weigher())
        workflows.register(Weigher.Maker())
        workflows.register(Mistake())
        workflows.register(Wire(world: world))
        workflows.register(Wages(world: world))
    }

    private static func checkBank() async throws {
        let thread = try LoopThread()
        let report = try await withBankClient {
            try await $0.checkReplay(of: BankOptions.given?.queue, on: thread.loop, workflows: register)
        }
        await thread.end()
        print(report)
        exit(report.checkedCount > 0 && report.divergences.isEmpty ? 0 : 1)
    }

    private static func serveAsWorker(of peers: [HostPort]) async throws {
        var registry = WorkflowRegistry()
        registry.store = try await Interop.store
        if CommandLine.arguments.contains("--contract-values") {
            try registry.registerContractValues(peers: peers)
        } else {
            try register(in: &registry)
        }
        let configuration = WorkerConfiguration(peers: peers, namespace: flag("--namespace") ?? "default")
        // Left alone, it ends.
        alarm(3600)
        try await WorkflowWorker(configuration, registry: registry).serveUntilTerminated()
    }

    private static func serveAsNode(at address: HostPort) async throws {
        let words = CommandLine.arguments
        var configuration = NodeConfiguration(
            address: address, dataDirectory: "orders-\(address.port)", bootstrap: words.contains("--bootstrap"),
            peers: flag("--peers").flatMap { HostPort($0) }.map { [$0] } ?? [], discoveryTimeoutSeconds: 300)
        configuration.isSpare = words.contains("--spare")
        configuration.isNonVoter = words.contains("--non-voter")
        let thread = try LoopThread()
        let node = try await RunningNode.start(configuration, on: thread.loop, workflows: register)
        // Left alone, it ends.
        let life = Task { try await Task.sleep(for: .seconds(3600)) }
        signal(SIGTERM, SIG_IGN)
        let termination = DispatchSource.makeSignalSource(signal: SIGTERM, queue: .global())
        termination.setEventHandler { @Sendable in life.cancel() }
        termination.resume()
        defer { termination.cancel() }
        print("node \(node.id) serves at \(node.address). Press Ctrl+C to end it.")
        fflush(nil)
        _ = await life.result
        print("stopping")
        fflush(nil)
        await node.shutdown(grace: .seconds(60))
        await thread.end()
    }
}
