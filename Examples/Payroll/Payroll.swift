import Foundation
import Raftoral

/// Stands for a bank that pays once for each key. It has a file for each payment, and is down while the file `bank-is-down` exists.
struct Bank: Sendable {
    struct Unavailable: Error {}

    func pay(_ payee: String, _ cents: Int, key: String) async throws {
        try await Task.sleep(for: .milliseconds(300))
        if FileManager.default.fileExists(atPath: "bank-is-down") { throw Unavailable() }
        try FileManager.default.createDirectory(atPath: "payments", withIntermediateDirectories: true)
        try "\(payee) \(cents)\n".write(toFile: "payments/\(key)", atomically: false, encoding: .utf8)
    }
}

struct Payroll: Workflow {
    let bank: Bank

    func run(_ wages: [String: Int], _ context: Context<Self>) async throws -> Int {
        for (payee, cents) in wages.sorted(by: { $0.key < $1.key }) {
            try await context.step("pay", id: payee) { key in try await bank.pay(payee, cents, key: key) }
        }
        return wages.count
    }
}

/// A node that executes the workflow, and leaves the voting to plain `raftoral` nodes.
@main
struct PayrollNode {
    static func main() async throws {
        let addresses = CommandLine.arguments.dropFirst().compactMap { HostPort($0) }
        guard addresses.count > 1, addresses.count == CommandLine.arguments.count - 1 else {
            return print("usage: payroll OWN_HOST:PORT VOTER_HOST:PORT…")
        }
        var configuration = NodeConfiguration(
            address: addresses[0], dataDirectory: "payroll-\(addresses[0].port)", peers: Array(addresses.dropFirst()))
        configuration.isNonVoter = true
        let node = ClusterNode(configuration) { Payroll(bank: Bank()) }

        // A graceful stop lets running steps finish.
        signal(SIGTERM, SIG_IGN)
        let termination = DispatchSource.makeSignalSource(signal: SIGTERM, queue: .global())
        termination.setEventHandler { @Sendable in node.stop() }
        termination.resume()
        defer { termination.cancel() }
        try await node.serve()
    }
}
