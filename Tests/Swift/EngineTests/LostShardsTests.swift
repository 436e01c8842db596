import RaftoralBase
import RaftoralEngineMessages
import RaftoralModel
import XCTest

@testable import RaftoralEngine

final class LostShardsTests: XCTestCase {
    func test_aGroupThatIsRecoveredFromBeforeItsCommitKeepsALaterShard() {
        let engine = ExecutionMachine(group: 2)
        engine.restore(MachineState(level: Version.protocolLevel))
        engine.split = SplitRecord(plan: 2, phase: .frozen, namespaces: [0], halved: [0])
        engine.splits.freeze()
        var later = NamespaceRecord(number: 1, name: "shop", id: "s", hashRange: HashRange.parts(4)[2])
        later.shardGroupIDs = [1, 2]
        LostShards.replace([later], of: 2, at: 1, in: engine)
        let context = ApplyContext(group: 2, index: 2, timeMilliseconds: 1)
        XCTAssertEqual(engine.apply(ExecutionCommand.endSplit(plan: 2, isCommitted: true), context).result, .done)
        XCTAssertEqual(engine.namespaces.all.map(\.range), [HashRange.parts(2)[1], later.hashRange])
    }
}
