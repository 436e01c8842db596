import RaftoralBase
import RaftoralMessages
import XCTest

@testable import RaftoralCluster

final class FoundingRuleTests: XCTestCase {
    private func empty(_ name: String, _ change: (inout MeetResponse) -> Void = { _ in }) -> MeetResponse {
        var answer = MeetResponse(node: Founder(token: name, address: "\(name):1"), roster: Roster(), founderCount: 3)
        change(&answer)
        return answer
    }

    private func reason(_ answers: [MeetResponse], failures: [String] = []) -> String {
        let rule = FoundingRule(own: empty("a").node, founderCount: 3)
        guard case .wait(let text) = rule.step(after: PeerRound(answers: answers, failures: failures)) else {
            return ""
        }
        return text
    }

    func test_aNodeSaysWhyItPromisesNothing() {
        let (a, b, c, d) = (empty("a"), empty("b"), empty("c"), empty("d"))
        XCTAssertEqual(reason([a, b, b, c, empty("d") { $0.isNonVoter = true }]), "")
        func member(_ name: String) -> MeetResponse {
            empty(name) { ($0.member, $0.hasElected) = (DiscoveryResponse(clusterID: name), true) }
        }
        let cases = [
            (reason([a, b, c], failures: ["d:1"]), "no answer from d:1"),
            (reason([a, b, b]), "leads to 2"),
            (reason([a, b, c, d]), "leads to 4"),
            (reason([b, c, d]), "not among --peers"),
            (reason([a, b, empty("c") { $0.founderCount = 5 }]), "c:1 has --bootstrap-expect 5"),
            (reason([a, b, empty("c") { $0.node.address = "b:1" }]), "its own --advertise-address"),
            (reason([a, b, empty("c") { $0.node.token = "b" }]), "copies of one data directory"),
            (reason([a, b, empty("c") { $0.node.protocolLevel = 9 }]), "another release"),
            (reason([a, b, c, member("d")]), "no leader"),
            (reason([a, member("b"), member("c")]), "different clusters"),
        ]
        for (found, expected) in cases { XCTAssertTrue(found.contains(expected), "'\(found)' lacks '\(expected)'") }
    }

    func test_foundersThatChangeTheirReleasePromiseAgain() {
        var answers = ["a", "b", "c"].map { empty($0) }
        let old = Roster(founders: answers.map(\.node))
        var record = FoundingRecord(roster: old, commonTokens: ["a", "b"], founderCountMax: 3)
        func step() -> FoundingRule.Step {
            for place in answers.indices { answers[place].roster = record.roster }
            return FoundingRule(own: answers[0].node, founderCount: 3, record: record).step(
                after: PeerRound(answers: answers))
        }
        XCTAssertEqual(step(), .found(old))
        answers[0].node.protocolLevel = 9
        XCTAssertEqual(step(), .wait("b:1 runs another release. The first members need the same one"))
        answers[2].member = DiscoveryResponse()
        XCTAssertEqual(step(), .found(old))
        answers[2].member = nil
        for place in answers.indices { answers[place].node.protocolLevel = 9 }
        guard case .promise(let next) = step() else { return XCTFail("\(step())") }
        record = next
        XCTAssertEqual(step(), .found(Roster(founders: answers.map(\.node))))
    }

    /// Four nodes collect one answer at a time, so answers are as stale as they can be. Returns the clusters with a majority.
    private func clusterCount(seed: UInt64, bugs: InjectedBugs) -> Int {
        var random = SeededRandom(seed: seed)
        var answers = ["a", "b", "c", "d"].map { empty($0) }
        var rules = answers.map { FoundingRule(own: $0.node, founderCount: 3, bugs: bugs) }
        var rounds = answers.map { _ in (open: [Int](), round: PeerRound()) }
        for _ in 0..<200 {
            guard let node = answers.indices.filter({ answers[$0].member == nil }).randomElement(using: &random) else {
                break
            }
            if let peer = rounds[node].open.popLast() {
                rounds[node].round.answers.append(answers[peer])
                continue
            }
            switch rules[node].step(after: rounds[node].round) {
            case .promise(let record): (rules[node].record, answers[node].roster) = (record, record.roster)
            case .found(let roster): (answers[node].member, answers[node].roster) = (DiscoveryResponse(), roster)
            case .wait, .join: break
            }
            rounds[node] = (
                [0, 1, node < 2 ? Int.random(in: 2...3, using: &random) : node].shuffled(using: &random), PeerRound()
            )
        }
        let entered = answers.filter { $0.member != nil }.map(\.roster.addresses)
        return Set(entered).count { cluster in entered.count { $0 == cluster } >= 2 }
    }

    func test_staleAnswersNeverMakeTwoClusters() {
        XCTAssertEqual((1...1_000).map { clusterCount(seed: $0, bugs: []) }.max(), 1)
        for bug in [InjectedBugs.Kind.foundsWithoutPromises, .followsAnyFounder] {
            XCTAssertTrue((1...1_000).contains { clusterCount(seed: $0, bugs: [bug]) == 2 }, "\(bug)")
        }
    }
}
