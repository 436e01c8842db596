import RaftoralBase
import RaftoralMessages

extension WaitReason {
    /// As filters, metrics and JSON have it: `NoWorker`.
    package var name: String {
        let name = "\(self)"
        return name.prefix(1).uppercased() + name.dropFirst()
    }
}

extension Health {
    package var name: String { "\(self)" }
}

extension ClusterStatusResponse {
    /// Of the workflows.
    package var voters: [NodeID] { groups.last?.replicas.filter(\.isVoter).map(\.nodeID) ?? [] }

    /// How the cluster is, and which nodes to bring back.
    /// - Parameter answering: the members that answer.
    package func verdict(answering: Set<NodeID>, hasLeader: Bool) -> ClusterReport {
        let silent = members.filter { !answering.contains($0.nodeID) }
        let count = members.count - silent.count
        let spareCount = voters.count(where: answering.contains) - (voters.count / 2 + 1)
        let answer =
            "\(count) of \(members.count) \(members.count == 1 ? "node" : "nodes") \(count == 1 ? "answers" : "answer")"
        var report = ClusterReport(health: .down, clusterID: clusterID, answeringNodeID: nodeID)
        guard isUndivided else {
            report.verdict = "\(answer)."
            judgeGroups(in: &report, silent: silent, answering: answering)
            return report
        }
        if spareCount < 0 {
            report.verdict = "\(answer). The cluster has no majority, so workflows cannot make progress."
            report.notes = [
                "Bring back \(-spareCount) of these: \(names(silent.filter { voters.contains($0.nodeID) })).",
                "If they are lost for good, 'raftoral cluster recover' makes a new cluster from the data of a survivor.",
            ]
            return report
        }
        report.notes = notes(on: silent, answering: answering)
        guard hasLeader else {
            report.verdict = "\(answer), but there is no leader, so workflows cannot make progress."
            report.notes.append("An election takes a moment. If this lasts, check that the nodes reach each other.")
            return report
        }
        report.health = silent.isEmpty ? .well : .warning
        let tolerance =
            switch spareCount {
            case 0: members.count == 1 ? "" : " The cluster stops if it loses another node."
            case 1: " The cluster tolerates the loss of one node."
            default: " The cluster tolerates the loss of \(spareCount) nodes."
            }
        report.verdict = "\(answer).\(tolerance)"
        return report
    }

    func names(_ members: [ClusterMember]) -> String {
        members.map { "node \($0.nodeID) at \($0.address)" }.joined(separator: ", ")
    }

    func notes(on silent: [ClusterMember], answering: Set<NodeID>) -> [String] {
        silent.map { lost in
            guard let new = members.last(where: { $0.address == lost.address && answering.contains($0.nodeID) }) else {
                return "Bring back \(names([lost])), or replace it: 'raftoral cluster replace'."
            }
            let fact = "Node \(new.nodeID) has taken the address of node \(lost.nodeID)"
            return lost.successorNodeID != .none && (lost.isNonVoter || !new.isNonVoter)
                ? "\(fact), and replaces it once it has caught up."
                : "\(fact). If node \(lost.nodeID) is lost, run 'raftoral cluster replace \(lost.nodeID) \(new.nodeID)'."
        }
    }
}
