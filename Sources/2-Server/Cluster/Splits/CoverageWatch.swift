import RaftoralBase
import RaftoralClusterViews
import RaftoralMessages

/// Reports the hashes that no group claims, or two. Groups that continue from different times may disagree about a namespace.
final class CoverageWatch {
    /// The claims of a creation, a deletion or a split arrive within this time.
    private static let patience = Nanoseconds.seconds(30)

    private let clock: any Clock
    private var faults: [(text: String, since: Nanoseconds)] = []

    init(clock: any Clock) { self.clock = clock }

    var problems: [String] {
        faults.filter { clock.now >= $0.since + Self.patience }.prefix(4).map {
            "\($0.text), so calls for those workflows may fail: run 'raftoral cluster verify'"
        }
    }

    func follow(_ state: MembershipState) {
        let isSteady = state.groups.allSatisfy { $0.isSettled && $0.phase != .awaited }
        let groups = state.claims.map { GroupSummary(groupID: $0.groupID, phase: .serving, namespaces: $0.namespaces) }
        let known = Dictionary(faults, uniquingKeysWith: min)
        faults = isSteady ? ListGroupsResponse(groups: groups).coverageFaults.map { ($0, known[$0] ?? clock.now) } : []
    }
}
