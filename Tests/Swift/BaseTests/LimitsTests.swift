import RaftoralBase
import XCTest

final class LimitsTests: XCTestCase {
    func test_theDefaultsFitTogether() throws { try Limits().validate() }

    /// A leader that may send more than the queue takes sends for nothing, again and again.
    func test_whatIsOnItsWayToAFollowerFitsIntoItsQueue() {
        var limits = Limits()
        limits.raft.inflightByteCountMax = UInt64(limits.node.peerQueueByteCountMax) / 4 + 1
        XCTAssertThrowsError(try limits.validate()) { error in
            XCTAssertEqual(
                "\(error)",
                "limits contradict each other: raft.inflightByteCountMax ≤ node.peerQueueByteCountMax / 4")
        }
    }

    /// With less, the ids that are never forgotten would fill the memory for all of them.
    func test_rememberedRequestsFitIntoTheirMemoryWithAsManyAsAreForgottenAtOnce() throws {
        var limits = Limits()
        limits.workflow.rememberedRequestByteCountMax = (limits.workflow.rememberedRequestCountMax + 1024) * 56
        try limits.validate()
        limits.workflow.rememberedRequestByteCountMax -= 1
        XCTAssertThrowsError(try limits.validate())
        limits.workflow.rememberedRequestCountMax = .max
        XCTAssertThrowsError(try limits.validate())
    }

    func test_limitsFitEveryAmountOfMemory() throws {
        var last = 0
        for byteCount in [Limits.memoryByteCountMin, 300 << 20, 512 << 20, 1 << 30, 4 << 30, 1 << 40] {
            var limits = Limits()
            limits.fit(memoryByteCount: byteCount)
            try limits.validate()
            let caches = limits.workflow.cacheByteCountMax + limits.state.cacheByteCount
            XCTAssertGreaterThan(caches, last)
            XCTAssertLessThan(caches + Int(limits.node.keptByteCount + limits.node.unstoredByteCountMax), byteCount)
            last = caches
        }
    }

    func test_theDefaultsAreFittedAlreadyAndTooLittleMemoryCountsAsTheLeast() {
        func fitted(_ byteCount: Int) -> String {
            var limits = Limits()
            limits.fit(memoryByteCount: byteCount)
            return "\(limits)"
        }
        XCTAssertEqual(fitted(Limits.memoryByteCountDefault), "\(Limits())")
        XCTAssertEqual(fitted(0), fitted(Limits.memoryByteCountMin))
    }
}
