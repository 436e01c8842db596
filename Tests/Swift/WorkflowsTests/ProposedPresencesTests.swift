import RaftoralEngineMessages
import XCTest

@testable import RaftoralWorkflows

final class ProposedPresencesTests: XCTestCase {
    func test_beyondTheLimitEachPresenceIsCoveredByOneThatExcusesNoMore() {
        let added = (Int64(1)...500).map {
            Presence(sinceMilliseconds: $0 / 7, untilMilliseconds: $0, slackMilliseconds: $0 % 11)
        }
        var presences = ProposedPresences()
        for presence in added { presences.add(presence) }
        XCTAssertEqual(presences.all.count, ProposedPresences.countMax)
        for presence in added {
            XCTAssertTrue(
                presences.all.contains {
                    $0.sinceMilliseconds <= presence.sinceMilliseconds
                        && $0.untilMilliseconds >= presence.untilMilliseconds
                        && $0.slackMilliseconds <= presence.slackMilliseconds
                })
        }
    }
}
