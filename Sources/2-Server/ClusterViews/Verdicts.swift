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
    package func verdict(_ attendance: Attendance, hasLeader: Bool) -> ClusterReport {
        let answering = attendance.running
        let silent = members.filter { !answering.contains($0.nodeID) }
        let count = members.count - silent.count
        let spareCount = attendance.margin(of: .firstWorkflows, voters: voters)
        let answer =
            "\(count) of \(members.count) \(members.count == 1 ? "node" : "nodes") \(count == 1 ? "answers" : "answer")"
        var report = ClusterReport(health: .down, clusterID: clusterID, answeringNodeID: nodeID)
        guard isUndivided else {
            report.verdict = "\(answer)."
            judgeGroups(in: &report, silent: silent, attendance)
            return report
        }
        if spareCount < 0 {
            report.verdict = "\(answer). The cluster has no majority, so workflows cannot make progress."
            report.lacksMajority = true
            report.notes = [
                "Bring back \(-spareCount) of these: \(names(silent.filter { voters.contains($0.nodeID) })).",
                "If they run, node \(nodeID) is cut off from them: ask one of them for the status.",
                "If they run at new addresses, start each node with a --peers that leads to another one.",
                "If they are lost for good, 'raftoral cluster recover' makes a new cluster from the data of a survivor.",
            ]
            return report
        }
        report.notes = notes(on: silent, attendance)
        guard hasLeader else {
            report.verdict = "\(answer), but there is no leader, so workflows cannot make progress."
            report.notes.append("An election takes a moment. If this lasts, check that the nodes reach each other.")
            return report
        }
        guard !attendance.stalledGroups.contains(.firstWorkflows) else {
            report.verdict = "\(answer), but no majority stores anything, so workflows cannot make progress."
            return report
        }
        report.health = silent.isEmpty && attendance.isFlawless ? .well : .warning
        let tolerance =
            switch spareCount {
            case 0 where attendance.unseenGroups.contains(.firstWorkflows):
                " Node \(nodeID) cannot ask its leader how many nodes may fail."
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

    func notes(on silent: [ClusterMember], _ attendance: Attendance) -> [String] {
        let answering = attendance.running
        let cutOff = members.filter { attendance.cutOff.contains($0.nodeID) }.map {
            "Node \($0.nodeID) runs, but does not follow its leader. Unless it is catching up, check its disk, and that the leader reaches it at \($0.address)."
        }
        let broken = attendance.brokenLinks.map {
            "Nodes \($0[0]) and \($0[1]) do not reach each other, which they need when the leader fails: check the network."
        }
        // Only the leader knows whether the silent nodes of such a group replicate.
        let lost = silent.filter {
            !attendance.refusing.contains($0.nodeID) && !attendance.unseenGroups.contains($0.group)
        }
        let stalled = attendance.stalledGroups.ordered().map {
            "The writes of group \($0) do not end: check the disks of its voters. It continues as soon as a majority of them works."
        }
        return stalled + cutOff + broken
            + lost.map { lost in
                guard let new = members.last(where: { $0.address == lost.address && answering.contains($0.nodeID) })
                else {
                    return "Bring back \(names([lost])), or replace it: 'raftoral cluster replace'."
                }
                let fact = "Node \(new.nodeID) has taken the address of node \(lost.nodeID)"
                return lost.successorNodeID != .none && (lost.isNonVoter || !new.isNonVoter)
                    ? "\(fact), and replaces it once it has caught up."
                    : "\(fact). If node \(lost.nodeID) is lost, run 'raftoral cluster replace \(lost.nodeID) \(new.nodeID)'."
            }
    }
}
