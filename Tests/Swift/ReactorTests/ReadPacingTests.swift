import RaftoralBase
import XCTest

@testable import RaftoralReactor

final class ReadPacingTests: LoopTestCase {
    private var backlog = WorkerBacklog()
    private var now = Nanoseconds.seconds(1)

    /// Returns the longest pause meanwhile.
    @discardableResult
    private func complete(_ count: Int, held: Int64, every interval: UInt64) -> UInt64 {
        var longest: UInt64 = 0
        for _ in 0..<count {
            now += .milliseconds(interval)
            backlog.record(heldMilliseconds: held, totalMilliseconds: held, now: now)
            longest = max(longest, backlog.pauseMilliseconds(now: now))
        }
        return longest
    }

    func testOneTaskAtATimeIsNeverDelayed() {
        for time: UInt64 in [1, 200, 1, 5_000, 20] { XCTAssertEqual(complete(100, held: Int64(time), every: time), 0) }
        XCTAssertFalse(backlog.isBehind)
    }

    func testThePauseFollowsTheBacklogAndExpires() {
        XCTAssertEqual(complete(100, held: 100, every: 5), 6)
        XCTAssertTrue(backlog.isBehind)
        XCTAssertEqual(backlog.pauseMilliseconds(now: now + .seconds(1)), 0)
        complete(10, held: 1, every: 5)
        XCTAssertEqual(backlog.pauseMilliseconds(now: now), 0)
    }

    func testAbsurdTimesAreBounded() {
        XCTAssertEqual(complete(100, held: .min, every: 0), 0)
        XCTAssertEqual(complete(100, held: .max, every: 0), 15)
    }

    func testOnlyALargeWriteOfTheLogSuspendsBusyWaiting() {
        let start = loop.clock.now
        loop.willWrite(entryCount: BusyWait.batchEntryCountMax - 1)
        XCTAssertTrue(loop.busyWait.isAllowed(at: start))
        loop.willWrite(entryCount: BusyWait.batchEntryCountMax)
        XCTAssertFalse(loop.busyWait.isAllowed(at: start))
        XCTAssertTrue(loop.busyWait.isAllowed(at: loop.clock.now + .seconds(1)))
    }

    func testAPausedConnectionDeliversEverythingAndALargeAnswerEndsThePause() throws {
        var (accepted, client): (TCPConnection?, (any Connection)?) = (nil, nil)
        let listener = try loop.network.listen(on: HostPort(host: "127.0.0.1", port: 0)) {
            accepted = $0 as? TCPConnection
        }
        loop.network.connect(to: listener.address, timeout: .seconds(120)) { client = try? $0.get() }
        wait("a pair of connections") { accepted != nil && client != nil }
        let (server, recorder) = (try XCTUnwrap(accepted), Recorder())
        var received: [UInt8] = []
        recorder.onRead = { [loop] bytes in
            received += bytes
            for _ in 0..<100 { loop.senderDidCompleteTask(heldMilliseconds: 200, totalMilliseconds: 200) }
        }
        server.handler = recorder
        for byte: UInt8 in 1...3 {
            client?.write([byte])
            wait("a byte that was sent in a pause") { received.last == byte }
            XCTAssertEqual(server.makePacer()?.isPaused, true)
        }
        server.write([UInt8](repeating: 0, count: ReadPacer.byteCountMax))
        XCTAssertEqual(server.makePacer()?.isPaused, false)
        client?.write([4])
        wait("the next pause") { received == [1, 2, 3, 4] }
        server.close()
        XCTAssertNil(loop.loopClock.nextDeadline())
    }
}
