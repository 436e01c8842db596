import ArgumentParser
import RaftoralBase
import RaftoralMessages

extension ClusterCommands {
    struct Verify: ClientCommand {
        static let configuration = CommandConfiguration(
            commandName: "verify", abstract: "Compare the state of all replicas, and name the runs that differ.",
            discussion: """
                The cluster continues to work. The exit code is 1 if replicas differ, and 4 if a member could not be compared.
                """)
        @OptionGroup var options: ClientOptions

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            var members = try await client.call(ClusterStatusRequest()).members
            var comparison = ReplicaComparison()
            var next: LogIndex? = 0
            while let after = next {
                let begun = try await client.call(BeginVerifyRequest(afterIndex: after))
                var parts: [GetChecksumsResponse] = []
                for member in members {
                    do throws(ClientFailure) {
                        let part = try await checksums(begun.verifyID, of: member, client)
                        guard part.appliedIndex == parts.first?.appliedIndex ?? part.appliedIndex else {
                            throw ClientFailure("it has answered for another entry: try again")
                        }
                        parts.append(part)
                    } catch {
                        comparison.unverified.append(.init(nodeID: member.nodeID.rawValue, reason: error.text))
                        members.removeAll { $0.nodeID == member.nodeID }
                    }
                }
                next = comparison.add(parts).flatMap { $0 > after ? $0 : nil }
            }
            try report(comparison)
        }

        private func checksums(_ id: UInt64, of member: ClusterMember, _ client: ClusterClient)
            async throws(ClientFailure) -> GetChecksumsResponse
        {
            guard let address = HostPort(member.address) else { throw ClientFailure("it has no valid address") }
            let clock = client.environment.clock
            let start = clock.now
            repeat {
                let part = try await client.call(
                    GetChecksumsRequest(verifyID: id), at: address, timeout: options.timeout)
                guard part.nodeID == member.nodeID else { throw ClientFailure("node \(part.nodeID) has its address") }
                if part.appliedIndex > 0 { return part }
                await client.pause(.milliseconds(50))
            } while Double(clock.now - start) / 1e9 < Double(options.timeout)
            throw ClientFailure("it has not applied and stored the entry in time: see 'raftoral cluster status'")
        }

        private func report(_ found: ReplicaComparison) throws(ClientFailure) {
            if options.output == .json {
                Console.json(found)
            } else if !found.differences.isEmpty {
                Console.table(
                    ["NAMESPACE", "WORKFLOW", "RUN", "DIFFERS IN", "NODES THAT AGREE"],
                    found.differences.map { difference in
                        let sides = difference.nodeIDs.map { $0.map(String.init).joined(separator: ",") }
                        return [
                            difference.namespace ?? "-", difference.workflowID ?? "-", difference.runUUID ?? "-",
                            difference.part, sides.joined(separator: " | "),
                        ]
                    })
            }
            let missing = found.unverified.map { "node \($0.nodeID) was not compared: \($0.reason)" }
            if found.differenceCount > 0 {
                let verdict = "the replicas differ in \(found.differenceCount) of their runs and tables"
                let advice = "  • Make a backup from each side, then replace the nodes of the minority."
                throw ClientFailure(([verdict, advice] + missing).joined(separator: "\n"))
            }
            guard missing.isEmpty else { throw ClientFailure(missing.joined(separator: "\n"), .unavailable) }
            guard options.output != .json else { return }
            let nodes = found.nodeIDs.map(String.init).joined(separator: ", ")
            Console.out("✓ the state is the same on nodes \(nodes): \(found.runCount) runs up to entry \(found.index)")
        }
    }
}

/// What `raftoral cluster verify` has found so far.
private struct ReplicaComparison: Encodable {
    struct Difference: Encodable {
        var namespace: String?
        var workflowID: String?
        var runUUID: String?
        var part: String
        /// The nodes that agree with each other.
        var nodeIDs: [[UInt64]]
    }

    struct Unverified: Encodable {
        var nodeID: UInt64
        var reason: String
    }

    /// Differences that `raftoral cluster verify` names. It counts further ones.
    private static let namedDifferenceCountMax = 1_000

    /// Of the first part. Runs that began later are not compared, so that the comparison ends under load.
    var index: UInt64 = 0
    var nodeIDs: [UInt64] = []
    var runCount = 0
    var differenceCount = 0
    var differences: [Difference] = []
    var unverified: [Unverified] = []

    /// Compares the same part of all replicas. Returns the index after which the next part begins; nil after the last one.
    mutating func add(_ parts: [GetChecksumsResponse]) -> LogIndex? {
        nodeIDs = parts.map(\.nodeID.rawValue)
        if index == 0 { index = parts.first?.appliedIndex.rawValue ?? 0 }
        for name in Set(parts.flatMap { $0.tables.map(\.name) }).ordered() {
            let sums = parts.map { part in part.tables.first { $0.name == name }?.checksum }
            record(Difference(part: "table \(name)", nodeIDs: sides(sums)))
        }
        // A replica that still has expired runs ends its part earlier.
        let end = parts.map(\.lastIndex).filter { $0 > 0 }.reduce(LogIndex(index), min)
        let replicas = parts.map { part in Dictionary(part.runs.map { ($0.index, $0) }) { first, _ in first } }
        for run in Set(replicas.flatMap(\.keys)).ordered() where run <= end {
            runCount += 1
            let copies = replicas.map { $0[run] }
            let present = copies.compactMap { $0 }
            guard let first = present.first, copies.contains(where: { $0 != first }) else { continue }
            let content = present.contains { $0.history != first.history } ? "history" : "state"
            record(
                Difference(
                    namespace: first.namespaceName, workflowID: first.workflowID, runUUID: first.uuid,
                    part: present.count < copies.count ? "existence" : content, nodeIDs: sides(copies)))
        }
        return end.rawValue < index ? end : nil
    }

    private func sides(_ values: [some Equatable]) -> [[UInt64]] {
        let firsts = values.indices.filter { values.firstIndex(of: values[$0]) == $0 }
        return firsts.map { first in values.indices.filter { values[$0] == values[first] }.map { nodeIDs[$0] } }
    }

    private mutating func record(_ difference: Difference) {
        guard difference.nodeIDs.count > 1 else { return }
        differenceCount += 1
        if differences.count < Self.namedDifferenceCountMax { differences.append(difference) }
    }
}
