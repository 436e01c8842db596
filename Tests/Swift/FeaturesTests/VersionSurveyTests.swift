import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import XCTest

@testable import RaftoralFeatures

final class VersionSurveyTests: XCTestCase {
    /// Each round has the pinned runs and the time of the drainage for each of its equal shards.
    private func isDrained(_ rounds: [(count: Int64, time: Int64)]...) -> Bool {
        let answers = rounds.map { round in
            let usages = round.map {
                VersionUsage(version: "app.1", pinnedCount: $0.count, drainageMilliseconds: $0.time)
            }
            return Dictionary(
                uniqueKeysWithValues: zip(
                    HashRange.parts(round.count), usages.map { SyncShardResponse(versions: [$0]) }))
        }
        return !VersionSurvey(first: answers[0], second: answers[1], failure: nil).mayHavePinnedRuns(
            WorkerVersion("app.1"))
    }

    func test_aVersionIsDrainedOnlyIfNoShardHasHadARunBetweenTheRounds() {
        XCTAssertTrue(isDrained([(0, 5), (0, 0)], [(0, 5), (0, 0)]))
        XCTAssertTrue(isDrained([(0, 5), (0, 0)], [(0, 5), (0, 5), (0, 0), (0, 0)]))
        XCTAssertFalse(isDrained([(0, 5), (0, 0)], [(0, 5), (1, 6)]))
        XCTAssertFalse(isDrained([(0, 5), (0, 0)], [(0, 5), (0, 7)]))
        XCTAssertFalse(isDrained([(1, 5), (0, 0)], [(0, 5), (0, 0)]))
    }
}
