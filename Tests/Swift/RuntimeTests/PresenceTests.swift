import Synchronization
import XCTest

@testable import RaftoralRemoteRuntime
@testable import RaftoralRuntime

final class PresenceTests: XCTestCase {
    func testCodeMayLeaveTheLoopWhileAnotherThreadAsksWhoHasIt() throws {
        let occupant = Occupant()
        var registry = WorkflowRegistry()
        registry.register("look") { (context, _: Int) in
            try await context.step("look") { occupant.look() }
        }
        let cluster = TestCluster(nodeCount: 1, registry: registry)
        occupant.source.withLock { $0 = cluster[1].runtime?.loopOccupant }
        _ = try cluster.startRun("look", "1")
        cluster.run()

        let presence = RemoteRuntime.Presence()
        presence.entries.withLock { $0 = [.init(sign: .init(key: .init()), occupant: { occupant.takeSeen() })] }
        XCTAssertEqual(presence.loopOccupant?.steps, ["look"])
        XCTAssertNil(presence.loopOccupant)
    }
}

private final class Occupant: Sendable {
    let source = Mutex<(@Sendable () -> LoopOccupant?)?>(nil)
    private let seen = Mutex<LoopOccupant?>(nil)

    func look() {
        let found = source.withLock { $0?() }
        seen.withLock { $0 = found }
    }

    func takeSeen() -> LoopOccupant? { seen.withLock { $0.take() } }
}
