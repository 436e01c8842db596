import RaftoralBase
import RaftoralCluster
import RaftoralClusterViews
import RaftoralMessages
import RaftoralRouter
import RaftoralTransport

/// Asks all members how they are. Calls that come meanwhile share the answers.
final class ClusterSurvey {
    struct Result {
        var status = ClusterStatusResponse()
        /// Of the members that answer. That of a slow one is empty.
        var answers: [NodeID: GetNodeReportResponse] = [:]
        /// Why the survey has failed at the others.
        var failures: [NodeID: GRPCStatus] = [:]
        var events: [ClusterEvent] = []

        var views: [GroupStatus] { answers.values.flatMap(\.groups).compactMap { try? GroupStatus(decoding: $0) } }
    }

    /// The status warns of a certificate that expires within this time.
    private static let certificateWarningMilliseconds: Int64 = 14 * 86_400_000
    /// The status warns of a node that has so many entries to apply.
    private static let lagEntryCountMax: UInt64 = 100_000

    /// The status advises a split of a group whose state store has this size.
    static let unsplitByteCountMax: UInt64 = 200 << 30

    private let node: NodeContext
    private unowned let router: Router
    private var waiters: [(Result) -> Void] = []
    private var result = Result()
    private var openCount = 0

    init(_ node: NodeContext, _ router: Router) { (self.node, self.router) = (node, router) }

    func ask(_ completion: @escaping (Result) -> Void) {
        waiters.append(completion)
        guard openCount == 0 else { return }
        (result, openCount) = (Result(events: node.history.events.reversed()), 1)
        router.call(ClusterStatusRequest(allGroups: true), timeout: nil) { [self] status in
            result.status = (try? status.get()) ?? ClusterStatusResponse()
            for member in result.status.members { ask(member) }
            didEndCall()
        }
    }

    private func ask(_ member: ClusterMember) {
        let timeout = Nanoseconds.milliseconds(node.limits.node.surveyMilliseconds)
        if member.nodeID == node.id {
            openCount += 1
            router.call(GetNodeReportRequest(), timeout: timeout) { [self] in take($0, of: member.nodeID) }
        } else if let address = HostPort(member.address) {
            openCount += 1
            let client = node.client(of: member.nodeID, at: address)
            client.call(
                DiagnosisServicePath.getNodeReport, GetNodeReportRequest(), GetNodeReportResponse.self, timeout: timeout
            ) {
                [self] in
                client.close()
                take($0, of: member.nodeID)
            }
        }
    }

    private func take(_ answer: Swift.Result<GetNodeReportResponse, GRPCStatus>, of member: NodeID) {
        switch answer {
        case .success(let report):
            // Another node may have got the address.
            if report.nodeID == member, report.clusterID == node.clusterID { result.answers[member] = report }
        case .failure(let status):
            let silences = result.status.groups.flatMap(\.replicas).filter { $0.nodeID == member }.map(
                \.lastContactMilliseconds)
            let isOnlySlow =
                status.code == .deadlineExceeded
                && silences.contains { (0..<Int64(clamping: node.limits.node.surveyMilliseconds) / 2).contains($0) }
            if isOnlySlow {
                result.answers[member] = GetNodeReportResponse()
            } else {
                result.failures[member] = status
            }
        }
        didEndCall()
    }

    private func didEndCall() {
        openCount -= 1
        guard openCount == 0 else { return }
        self.result.status.takeLeaders(from: self.result.views)
        let (ready, result) = (waiters, result)
        waiters = []
        for waiter in ready { waiter(result) }
    }
}

extension ClusterSurvey.Result {
    var attendance: Attendance {
        let refusing = Set(failures.filter { $0.value.isRefusalOfNode }.keys)
        let judged = (status.groups + views).map { found in
            var view = found
            for (index, replica) in view.replicas.enumerated()
            where replica.isVoter && replica.nodeID != view.leaderNodeID && isDisabledByDisk(replica.nodeID) {
                view.replicas[index].isCutOff = true
            }
            return view
        }
        return Attendance(answering: Set(answers.keys), refusing: refusing, views: judged)
    }

    /// The node knows this first: a leader that has seen slow writes is patient with its followers.
    private func isDisabledByDisk(_ node: NodeID) -> Bool {
        guard let answer = answers[node], let facts = answer.facts else { return false }
        return !answer.diskProblem.isEmpty && !facts.unreadyReasons.isEmpty
    }

    /// Nil unless a standby has replaced the cluster.
    var stopReason: String? { answers.values.compactMap { $0.facts?.stopReason }.filter { !$0.isEmpty }.min() }

    /// - Parameter hasLeader: it has said who polls.
    /// - Parameter upgradeAdvice: nil unless members keep the cluster below the floor.
    func report(hasLeader: Bool, upgradeAdvice: String?, nowMilliseconds: Int64) -> ClusterReport {
        let group = status.groups.last
        let attendance = attendance
        var report = status.verdict(
            attendance, hasLeader: hasLeader || attendance.running.contains(group?.leaderNodeID ?? .none))
        if let upgradeAdvice {
            let further = report.health == .down ? " \(report.verdict)" : ""
            report.verdict = "Workflows do not run, since \(upgradeAdvice).\(further)"
            report.health = .down
        }
        let noteCount = report.notes.count
        for member in status.members {
            let replicas = status.members.filter { $0.group == member.group && !$0.isSpare }
            let newest = replicas.compactMap { answers[$0.nodeID]?.appliedIndex }.max() ?? 0
            let answer = answers[member.nodeID]
            let runs = attendance.running.contains(member.nodeID)
            let isKnown = answer?.facts != nil
            let node = NodeReport(
                nodeID: member.nodeID, address: member.address, answers: runs,
                isVoter: status.voters(of: member.group).contains(member.nodeID),
                isLeader: runs && status.leader(of: member.group) == member.nodeID,
                lagEntryCount: isKnown && !member.isSpare ? newest - (answer?.appliedIndex ?? newest) : 0,
                diskProblem: isKnown ? answer?.diskProblem ?? "" : member.diskProblem, version: answer?.version ?? "",
                facts: answer?.facts, isNonVoter: member.isNonVoter, successorNodeID: member.successorNodeID,
                placement: status.placement(of: member), isCutOff: attendance.cutOff.contains(member.nodeID))
            report.nodes.append(node)
            report.notes += ClusterSurvey.notes(on: node, nowMilliseconds: nowMilliseconds)
            if report.health != .down { report.notes += ClusterSurvey.unreadyNotes(on: node) }
            if let failure = failures[member.nodeID], runs || failure.isRefusalOfNode {
                report.notes.append(
                    "Node \(status.nodeID) cannot call node \(member.nodeID): \(failure.message). "
                        + "Check the network, and the tokens and certificates of both.")
            }
        }
        // A restore needs all groups, so the oldest one counts.
        report.backupMilliseconds = highest(\.backupMilliseconds).map(\.value).min() ?? 0
        report.archiveMilliseconds = highest(\.archiveMilliseconds).map(\.value).min() ?? 0
        if answers.values.contains(where: { $0.facts?.isArchiveDamaged == true }) { report.archiveMilliseconds = 0 }
        report.notes += keyNotes.prefix(2)
        if Set(report.nodes.compactMap { $0.facts?.archiveLocation.split(separator: "/") }).count > 1 {
            report.notes.append("The nodes differ in --archive, and only the leader uploads: give all the same value.")
        }
        if report.health == .well, report.notes.count > noteCount { report.health = .warning }
        report.notes += status.zoneAdvice + splitAdvice
        report.events = events
        if let stopReason {
            report.health = .down
            report.verdict = "No workflow makes progress here, since \(stopReason)."
            // Nobody should recover it. The nodes' own problems stay, because the switch may still need the archive.
            report.lacksMajority = false
            report.notes = report.notes.dropFirst(noteCount).filter { !$0.hasSuffix("\(stopReason).") }
        }
        return report
    }

    /// Of the nodes of each workflow group.
    private func highest<Value: BinaryInteger>(_ fact: (NodeFacts) -> Value) -> [(group: GroupID, value: Value)] {
        status.workflowGroups.map { group in
            let facts = status.members.filter { $0.group == group }.compactMap { answers[$0.nodeID]?.facts }
            return (group, facts.map(fact).max() ?? 0)
        }
    }

    /// Any node may lead, so each has to know the keys with which the others would write.
    private var keyNotes: [String] {
        let nodes = answers.keys.ordered().map { (id: $0, keys: answers[$0]?.facts?.archiveKeyIDs ?? []) }.filter {
            !$0.keys.isEmpty
        }
        return nodes.reversed().compactMap { writer in
            nodes.first { !$0.keys.contains(writer.keys[0]) }.map {
                "Node \($0.id) lacks the archive key of node \(writer.id): give all nodes the same --archive-key-file, with all keys."
            }
        }
    }

    private var splitAdvice: [String] {
        highest(\.storeBytes).filter { $0.value >= ClusterSurvey.unsplitByteCountMax }.map {
            "Group \($0.group) stores \($0.value >> 30) GiB, so replacing a node or restoring takes long. "
                + "Move or halve namespaces with 'raftoral group split \($0.group)', or shorten their retention."
        }
    }
}

extension GRPCStatus {
    fileprivate var isRefusalOfNode: Bool { cause == .refusal || cause == .handshake }
}

extension ClusterSurvey {
    /// Leaves out the reasons that have a note of their own.
    fileprivate static func unreadyNotes(on node: NodeReport) -> [String] {
        guard let facts = node.facts else { return [] }
        let reasons = facts.unreadyReasons.filter { $0 != node.diskProblem && !facts.problems.contains($0) }
        return reasons.isEmpty ? [] : ["Node \(node.nodeID) is not ready: \(reasons.joined(separator: "; "))."]
    }

    fileprivate static func notes(on node: NodeReport, nowMilliseconds: Int64) -> [String] {
        var notes = node.diskProblem.isEmpty ? [] : ["Node \(node.nodeID): \(node.diskProblem)."]
        notes += (node.facts?.problems ?? []).map { "Node \(node.nodeID): \($0)." }
        if node.lagEntryCount > lagEntryCountMax {
            notes.append(
                "Node \(node.nodeID) is \(node.lagEntryCount) entries behind. If this lasts, check its disk and processor."
            )
        }
        if let end = node.facts?.certificateExpiryMilliseconds, end > 0,
            end &- nowMilliseconds < certificateWarningMilliseconds
        {
            let days = max(0, end &- nowMilliseconds) / 86_400_000 + 1
            let when = end < nowMilliseconds ? "has expired" : "expires within \(days) \(days == 1 ? "day" : "days")"
            notes.append(
                "The certificate of node \(node.nodeID), or one of its CAs, \(when): renew it."
            )
        }
        return notes
    }
}
