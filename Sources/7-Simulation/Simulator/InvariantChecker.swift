import Glibc
import RaftoralBase
@_spi(Simulation) import RaftoralCluster
import RaftoralClusterViews
import RaftoralEngine
import RaftoralModel
@_spi(Simulation) import RaftoralNode
import RaftoralRaft
import RaftoralRuntime
import RaftoralStorage
import RaftoralWorkflows

/// Watches every node from inside, in every life, and compares what it sees with all that it has seen before.
final class InvariantChecker: NodeObserver, @unchecked Sendable {
    // Sendable, because a simulation has one thread.
    private let world: SimulatedWorld
    private(set) var violation: Violation?

    static let figuresRule = "derived figures follow from the state"
    static let parkRule = "a parked run has nothing to do"

    private struct Place: Hashable {
        let group: GroupID
        let number: UInt64
    }

    private struct AppliedEntry {
        let digest: UInt64
        let term: Term
        let node: NodeID
    }

    private struct Record: Equatable {
        let value: [UInt8]?
        let failure: String
        let index: LogIndex
    }

    private struct RecordKey: Hashable {
        let run: RunID
        let position: UInt32
    }

    /// What is known of one replica. Looked at after every turn, so it is found without a search: `NodeWatch`.
    final class ReplicaState {
        let group: GroupID
        let node: NodeID
        /// Of the present life: `nil` before it was looked at.
        fileprivate var progress: Progress?
        /// What it has said to be durable: the last index, and the term of the last entry there.
        fileprivate var durable: (index: LogIndex, term: Term)?
        /// The newest configuration that it has reported.
        fileprivate var configuration: ConfState?

        fileprivate init(_ group: GroupID, _ node: NodeID) {
            self.group = group
            self.node = node
        }

        fileprivate var text: String { "group \(group) of node \(node)" }
    }

    fileprivate struct Progress: Equatable {
        var commit: LogIndex
        var applied: LogIndex
        var term: Term
        var role: Role
    }

    /// The replicas of one node, in the order of its groups.
    final class NodeWatch {
        fileprivate var replicas: [ReplicaState] = []
    }

    /// By which configuration leaders have committed the entries above `after`, up to and with `upTo`. A leader goes by
    /// what it has applied when it counts; by the time that others apply the entry, nobody may go by that any more.
    private struct CommitSpan {
        let after: LogIndex
        var upTo: LogIndex
        let configuration: ConfState
    }

    private var leaders: [Place: NodeID] = [:]
    private var applied: [Place: AppliedEntry] = [:]
    private var highestApplied: [GroupID: LogIndex] = [:]
    private var replicas: [GroupID: [NodeID: ReplicaState]] = [:]
    private var commits: [GroupID: [CommitSpan]] = [:]
    private var records: [RecordKey: Record] = [:]
    private var endings: [RunID: LogIndex] = [:]
    /// All nodes had applied the group up to there when they were found to be in the same state, and have not been
    /// started since.
    private var compared: [GroupID: LogIndex] = [:]
    /// When a leader last took the time from the time of day, because no node knew it any more.
    private(set) var guessedTimeAt: Nanoseconds = 0
    private var logs: [GroupID: [Entry]] = [:]
    private(set) lazy var proposalFaults = ProposalFaults(world)
    private(set) lazy var groups = GroupChecker(self)
    /// Nil without remote owners.
    weak var owners: OwnerChecker?
    /// Only a cluster that may get several groups pays for their rules.
    var checksGroups = false
    private(set) var entryCount = 0
    private(set) var installedSnapshotCount = 0
    private(set) var leaderCount = 0
    /// Told of everybody who begins to lead a group.
    var onLeader: (NodeID) -> Void = { _ in }
    var onViolation: (_ invariant: String, _ detail: String) -> Void = { _, _ in }
    var onLeaseCheckPassed: (NodeID) -> Void = { _ in }

    init(world: SimulatedWorld) { self.world = world }

    /// What any node has applied in group 1, in order.
    var entries: [Entry] { entries(of: .firstWorkflows) }

    /// The entries of a group that a split has made begin with those of its source.
    func entries(of group: GroupID) -> [Entry] { logs[group] ?? [] }

    func fail(_ invariant: String, _ detail: String) {
        guard violation == nil else { return }
        violation = Violation(invariant: invariant, detail: detail, step: world.stepCount, time: world.now)
        onViolation(invariant, detail)
    }

    func isOverloaded(node: NodeID) -> Bool { proposalFaults.refuses() }

    func holdsUp(_ payload: [UInt8], node: NodeID, expire: @escaping () -> Void, send: @escaping () -> Void) -> Bool {
        proposalFaults.holdsUp(payload, expire: expire, send: send)
    }

    // MARK: - Lives

    /// A node begins a new life: what it has not said to be durable may be lost.
    func lifeBegins(_ node: NodeID) {
        for group in replicas.values { group[node]?.progress = nil }
    }

    /// A new cluster takes the place of the old one, with terms and logs of its own.
    func forgetCluster() {
        (leaders, applied, highestApplied, replicas, commits, compared) = ([:], [:], [:], [:], [:], [:])
        groups = GroupChecker(self)
    }

    /// A recovered group continues after the last term of one log, which a lost node may have passed.
    func forgetTerms(of group: GroupID) { leaders = leaders.filter { $0.key.group != group } }

    /// One group continues from a backup of this index.
    func rewind(_ group: GroupID, to index: LogIndex) {
        forgetTerms(of: group)
        applied = applied.filter { $0.key.group != group }
        (highestApplied[group], replicas[group], commits[group]) = (nil, nil, nil)
        logs[group]?.removeAll { $0.index > index }
        (records, endings) = ([:], [:])
        owners?.forgetRuns()
        groups.forgetTime(of: group)
        groups.didMissEntries()
    }

    /// A restore takes the runs back in time, so they may record other results and end again.
    func forgetRuns() {
        (records, endings, logs) = ([:], [:], [:])
        owners?.forgetRuns()
    }

    /// What `observe` needs for the node, until it ends or changes its group.
    func watch(_ node: Node) -> NodeWatch {
        // It was not among those that were compared.
        compared = [:]
        let watch = NodeWatch()
        node.observeGroups { watch.replicas.append(replica(node.id, $0.id)) }
        return watch
    }

    private func replica(_ node: NodeID, _ group: GroupID) -> ReplicaState {
        if let known = replicas[group]?[node] { return known }
        let state = ReplicaState(group, node)
        replicas[group, default: [:]][node] = state
        return state
    }

    // MARK: - Between turns

    func observe(_ node: Node, _ watch: NodeWatch) {
        var index = 0
        node.observeGroups { group in
            if group.id != .spare { observe(group, of: node, watch.replicas[index]) }
            index += 1
        }
    }

    private func observe(_ group: GroupObservation, of node: Node, _ replica: ReplicaState) {
        let now = Progress(
            commit: group.commitIndex, applied: group.appliedIndex, term: group.term, role: group.role)
        if now == replica.progress { return }
        if let before = replica.progress { compare(before, now, replica) }
        if now.applied > now.commit {
            fail("applied is committed", "\(replica.text): \(now.applied) over \(now.commit)")
        }
        let configuration = group.configuration
        if now.applied != replica.progress?.applied, now.commit == now.applied,
            configuration != group.coreConfiguration
        {
            fail(
                "Raft goes by the applied configuration",
                "\(replica.text): \(group.coreConfiguration.voters), applied are \(configuration.voters)")
        }
        if now.role == .leader || replica.progress?.role == .leader {
            let before = replica.progress?.commit ?? 0
            if now.commit > before {
                // The turn may have applied a change of the configuration before or after it counted.
                if let old = replica.configuration { recordCommit(group.id, after: before, upTo: now.commit, by: old) }
                if configuration != replica.configuration {
                    recordCommit(group.id, after: before, upTo: now.commit, by: configuration)
                }
            }
        }
        if let before = replica.progress { checkCommitted(before, now, node, replica) }
        replica.progress = now
        replica.configuration = configuration
        if now.role == .leader { observeLeader(node, group) }
    }

    private func compare(_ before: Progress, _ now: Progress, _ replica: ReplicaState) {
        if now.commit < before.commit {
            fail("commit never moves back", "\(replica.text): from \(before.commit) to \(now.commit)")
        }
        if now.applied < before.applied {
            fail("applied never moves back", "\(replica.text): from \(before.applied) to \(now.applied)")
        }
        if now.term < before.term {
            fail("the term never moves back", "\(replica.text): from \(before.term) to \(now.term)")
        }
    }

    /// A leader counts only for entries of its own term; what is before them is committed with them (section 5.4.2 of
    /// the Raft paper).
    private func checkCommitted(_ before: Progress, _ now: Progress, _ node: Node, _ replica: ReplicaState) {
        guard now.commit > before.commit, now.role == .leader, before.role == .leader, now.term == before.term,
            let term = node.observedTerm(of: now.commit, in: replica.group), term != now.term
        else { return }
        fail(
            "leaders commit by entries of their own term",
            "\(replica.text), leader of term \(now.term): commit moved from \(before.commit) to \(now.commit), an entry of "
                + "term \(term)")
    }

    private func recordCommit(_ group: GroupID, after: LogIndex, upTo: LogIndex, by configuration: ConfState) {
        var spans = commits[group] ?? []
        if let last = spans.last, last.configuration == configuration, after <= last.upTo {
            spans[spans.count - 1].upTo = max(last.upTo, upTo)
        } else {
            spans.append(CommitSpan(after: after, upTo: upTo, configuration: configuration))
        }
        commits[group] = spans
    }

    private func observeLeader(_ node: Node, _ group: GroupObservation) {
        let index = Place(group: group.id, number: group.term.rawValue)
        if let other = leaders[index] {
            if other != node.id {
                fail("one leader per term", "group \(group.id), term \(group.term): nodes \(other) and \(node.id)")
            }
            return
        }
        leaders[index] = node.id
        leaderCount += 1
        world.trace(group.term.rawValue << 8 | node.id.rawValue, "leads")
        onLeader(node.id)
        guard let highest = highestApplied[group.id], highest > group.appliedIndex,
            let entry = applied[Place(group: group.id, number: highest.rawValue)], entry.term < group.term
        else { return }
        if node.observedTerm(of: highest, in: group.id) != entry.term {
            fail(
                "leader completeness",
                "group \(group.id): node \(node.id) leads term \(group.term) without entry \(highest) of term "
                    + "\(entry.term), which node \(entry.node) has applied")
        }
    }

    // MARK: - NodeObserver

    func applied(_ entry: AppliedObservation) {
        let index = Place(group: entry.group, number: entry.entry.index.rawValue)
        world.trace(entry.digest, "applied")
        let isFirst = applied[index] == nil
        if let known = applied[index] {
            if known.digest != entry.digest {
                fail(
                    "log matching",
                    "group \(entry.group), index \(entry.entry.index): node \(entry.node) applied term "
                        + "\(entry.entry.term), node \(known.node) term \(known.term), and what they have applied up to "
                        + "there differs")
            }
        } else {
            entryCount += 1
            applied[index] = AppliedEntry(digest: entry.digest, term: entry.entry.term, node: entry.node)
            highestApplied[entry.group] = max(highestApplied[entry.group] ?? 0, entry.entry.index)
            if entry.group != .membership { logs[entry.group, default: []].append(entry.entry) }
            checkDurable(entry)
            if checksGroups { groups.appliedFirst(entry) }
        }
        if let problem = (entry.machine as? EngineMachine)?.engine.inconsistency() {
            fail(Self.figuresRule, "node \(entry.node), index \(entry.entry.index): \(problem)")
        }
        guard let (runs, effects) = entry.takeRuns() else { return }
        for effect in effects { observe(effect, runs, entry) }
        if isFirst { owners?.observe(effects, of: entry) }
    }

    /// The first time that an entry is applied anywhere, a majority has to have it on disk: of the voters by which a
    /// leader committed it, or, in the leader's own turn, by which it may have.
    private func checkDurable(_ entry: AppliedObservation) {
        let group = entry.group
        if isDurable(entry.entry, group, in: entry.configuration) { return }
        let index = entry.entry.index
        let spans = commits[group, default: []].filter { $0.after < index && index <= $0.upTo }
        if spans.contains(where: { isDurable(entry.entry, group, in: $0.configuration) }) { return }
        let reported = replicas[group, default: [:]].values.compactMap(\.configuration)
        if reported.contains(where: { isDurable(entry.entry, group, in: $0) }) { return }
        fail(
            "durable on a majority",
            "group \(group), index \(index): applied by node \(entry.node) before a majority of "
                + "\(entry.configuration.voters) had it on disk; on disk: \(durableText(group))")
    }

    private func durableText(_ group: GroupID) -> String {
        replicas[group, default: [:]].values.sorted { $0.node < $1.node }.compactMap { replica in
            replica.durable.map { "node \(replica.node) up to \($0.index) of term \($0.term)" }
        }.joined(separator: ", ")
    }

    private func isDurable(_ entry: Entry, _ group: GroupID, in configuration: ConfState) -> Bool {
        isDurable(entry, group, on: configuration.voters)
            && (configuration.votersOutgoing.isEmpty || isDurable(entry, group, on: configuration.votersOutgoing))
    }

    private func isDurable(_ entry: Entry, _ group: GroupID, on voters: [NodeID]) -> Bool {
        guard let known = replicas[group] else { return false }
        let count = voters.count { voter in
            guard let durable = known[voter]?.durable else { return false }
            return durable.index >= entry.index && durable.term >= entry.term
        }
        return count > voters.count / 2
    }

    private func observe(_ effect: Effect, _ runs: any FunctionRuns, _ entry: AppliedObservation) {
        switch effect {
        case .checkpointRecorded(let run, let position):
            observeRecord(runs, run, position)
            checkWaking(of: run, entry)
        case .completed(let run, let position): observeRecord(runs, run, position)
        case .ended(let run):
            guard let index = runs.run(run)?.endedIndex else { return }
            if let known = endings.updateValue(index, forKey: run), known != index {
                fail("a workflow ends once", "run \(run) ended at index \(known) and at index \(index)")
            }
        default: break
        }
    }

    /// Nobody executes a parked Swift run after a restart. If its code continues without a new event, a crash would have stalled it.
    private func checkWaking(of id: RunID, _ entry: AppliedObservation) {
        guard let run = (entry.machine as? EngineMachine)?.engine.cache.peek(.index(id.index)),
            let count = run.state.function?.parkedEventCount, count > 0, count < run.history.count,
            run.history.has(count + 1),
            let type = run.history.event(count + 1)?.eventType,
            type == .markerRecorded || type == .activityTaskScheduled
        else { return }
        fail(Self.parkRule, "run \(id) was parked at event \(count), and its code has added the next one")
    }

    private func observeRecord(_ runs: any FunctionRuns, _ id: RunID, _ position: UInt32) {
        guard let run = runs.run(id), let record = run.record(at: position) else { return }
        // A wait may have begun under an earlier owner.
        let isWait = ![.step, .sideEffect, .variable, .answer].contains(record.kind)
        // A reset copies records with their epochs.
        if !isWait, record.index > id.index, record.epoch != run.epoch {
            fail(
                "only the owner records",
                "run \(id), position \(position): recorded under epoch \(record.epoch) in epoch \(run.epoch)")
        }
        let seen = Record(value: record.value?.data, failure: record.failure, index: record.index)
        let key = RecordKey(run: id, position: position)
        if let known = records[key] {
            if known != seen {
                fail(
                    "a recorded result never changes",
                    "run \(id), position \(position): recorded at index \(known.index), and again at \(record.index)")
            }
        } else {
            records[key] = seen
        }
    }

    func durable(node: NodeID, group: GroupID, index: LogIndex, term: Term) {
        replica(node, group).durable = (index, term)
    }

    func installed(node: NodeID, group: GroupID, index: LogIndex, digest: UInt64) {
        installedSnapshotCount += 1
        guard let known = applied[Place(group: group, number: index.rawValue)] else { return }
        if known.digest != digest {
            fail("log matching", "group \(group), index \(index): the snapshot on node \(node) is of another history")
        }
    }

    func willRegroup(node: NodeID, from former: GroupID, to group: GroupID) {
        groups.onStep(.regrouping, groups.membership.plan(ofNode: node)?.groupID ?? group, node)
    }

    func founds(_ group: GroupID, node: NodeID, source: GroupID?, index: LogIndex, term: Term, digest: UInt64) {
        guard let source else { return }
        if logs[group] == nil { logs[group] = entries(of: source).filter { $0.index <= index } }
        groups.founds(group, node: node, index: index, digest: digest)
    }

    func passedLeaseCheck(node: NodeID) { onLeaseCheckPassed(node) }

    func guessedTime(node: NodeID) { guessedTimeAt = world.now }

    /// A durable wait has ended. Clocks that drift by 5 % and are cut off from each other for a while account for seconds;
    /// a time of day that is wrong does not, unless nothing else was left to go by.
    func waited(_ run: RunID, since: Nanoseconds, askedMilliseconds asked: Int) {
        let milliseconds = Int((world.now - since) / 1_000_000)
        guard since > guessedTimeAt, milliseconds + 3_000 + asked / 10 < asked else { return }
        fail("durable waits do not end early", "run \(run) has waited for \(milliseconds) ms of \(asked)")
    }

    /// Without the entries after its last one, a new voter counts in majorities and can acknowledge nothing.
    func promotes(_ node: NodeID, in group: GroupID, firstIndex: LogIndex) {
        let last = replica(node, group).durable?.index ?? 0
        if last + 1 < firstIndex {
            fail(
                "voters can continue from the log",
                "group \(group): node \(node) has entries up to \(last), the leader's log begins at \(firstIndex)")
        }
    }

    // MARK: - Now and then

    /// Nodes that have applied the same have to be in the same state; with `whole` also
    /// in runs that had ended when they were compared before.
    func compareStates(_ nodes: [Node], whole: Bool = false) {
        for group in Set(nodes.flatMap(\.observedGroups).map(\.id)).sorted() {
            let known = whole ? 0 : compared[group] ?? 0
            var seen: [LogIndex: Node] = [:]
            for node in nodes {
                guard let applied = node.observedGroups.first(where: { $0.id == group })?.appliedIndex else { continue }
                guard let other = seen[applied] else {
                    seen[applied] = node
                    continue
                }
                if !node.hasSameState(as: other, in: group, compared: known) {
                    fail(
                        "equal state at equal index",
                        "group \(group), index \(applied): nodes \(other.id) and \(node.id) differ")
                }
            }
            if seen.count == 1, let index = seen.keys.first { compared[group] = index }
        }
    }

    func checkDerivedTables(of nodes: [Node], whole: Bool = false) {
        for node in nodes where node.workflows.group.id != .spare {
            do {
                let engine = node.workflows.engine
                let problem = try node.observeStore {
                    try DerivedTables.inconsistency(in: $0, whole: whole, engine: engine)
                }
                if let problem = problem ?? nil { fail(DerivedTables.rule, "node \(node.id): \(problem)") }
            } catch {
                // A disk that fails at the moment says nothing about the state.
                if !(error is StorageError) { fail(DerivedTables.rule, "node \(node.id): \(error)") }
            }
        }
    }

    /// The result of a step that was recorded at any time, on any node.
    func compareRecords(with shards: DefaultShards) {
        for (key, record) in records.sorted(by: { ($0.key.run, $0.key.position) < ($1.key.run, $1.key.position) }) {
            guard let run = shards.run(key.run) else {
                fail("nothing acknowledged is lost", "run \(key.run) is gone")
                return
            }
            guard let kept = run.record(at: key.position),
                record == Record(value: kept.value?.data, failure: kept.failure, index: kept.index)
            else {
                fail(
                    "a recorded result never changes", "run \(key.run), position \(key.position) is another at the end")
                return
            }
        }
    }
}
