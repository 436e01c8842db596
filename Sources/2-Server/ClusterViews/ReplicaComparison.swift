import RaftoralBase
import RaftoralMessages

/// What `raftoral cluster verify` has found so far.
package struct ReplicaComparison: Encodable {
    package struct Difference: Encodable {
        package var namespace: String?
        package var workflowID: String?
        package var runUUID: String?
        package var part: String
        /// The nodes that agree with each other.
        package var nodeIDs: [[UInt64]]
    }

    package struct Unverified: Encodable {
        package var nodeID: UInt64
        package var reason: String

        package init(nodeID: UInt64, reason: String) {
            self.nodeID = nodeID
            self.reason = reason
        }
    }

    /// Differences that `raftoral cluster verify` names. It counts further ones.
    private static let namedDifferenceCountMax = 1_000

    /// Of the first part. Runs that began later are not compared, so that the comparison ends under load.
    package var index: UInt64 = 0
    package var nodeIDs: [UInt64] = []
    package var runCount = 0
    package var differenceCount = 0
    package var differences: [Difference] = []
    package var unverified: [Unverified] = []
    package var group: UInt64?
    package var groups: [ReplicaComparison]?

    package init(group: UInt64?) { self.group = group }

    package init(sumOf all: [ReplicaComparison]) {
        groups = all
        index = all.first?.index ?? 0
        nodeIDs = all.flatMap(\.nodeIDs)
        differences = all.flatMap(\.differences)
        unverified = all.flatMap(\.unverified)
        runCount = all.reduce(0) { $0 + $1.runCount }
        differenceCount = all.reduce(0) { $0 + $1.differenceCount }
    }

    /// Compares the same part of all replicas. Returns the index after which the next part begins; nil after the last one.
    package mutating func add(_ parts: [GetChecksumsResponse]) -> LogIndex? {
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
