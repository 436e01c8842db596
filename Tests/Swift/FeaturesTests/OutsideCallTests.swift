import RaftoralBase
import RaftoralEngineMessages
import RaftoralWorkflows
import XCTest

@testable import RaftoralFeatures

extension CallLine {
    fileprivate func add(
        _ count: Int, to origin: String, of namespace: UInt32 = 0, path: (Int) -> String = { _ in "in" }
    ) {
        for number in 0..<count {
            let attempt = NexusAttempt(target: nil, dueMilliseconds: 0, load: { _ in }, finish: { _, _ in })
            (attempt.path, attempt.namespace) = (path(number), namespace)
            add(attempt, to: origin)
        }
    }

    fileprivate func takeAll(second: UInt64 = 0, byteCount: Int = 100) -> [Call] {
        var calls: [Call] = []
        while let call = next(now: .seconds(second)) {
            shrink(call, toByteCount: byteCount)
            calls.append(call)
        }
        return calls
    }

    /// How many calls begin at once, and how many when these are answered.
    fileprivate func answerOnce(second: UInt64 = 0) -> [Int] {
        let first = takeAll(second: second)
        for call in first { end(call, isTimedOut: false) }
        return [first.count, takeAll(second: second).count]
    }
}

final class OutsideCallTests: XCTestCase {
    func testAServerThatAnswersGetsAllItsSlotsBesideSilentOnes() {
        let line = CallLine()
        for number in 0..<8 { line.add(40, to: "silent-\(number)") }
        XCTAssertEqual(line.takeAll().count, CallLine.unansweredCallCountMax)
        line.add(100, to: "healthy") { "orders/\($0)" }
        XCTAssertEqual(line.answerOnce(), [1, 16])
    }

    func testServersThatHaveTimedOutLeaveMostSlotsToOthers() {
        let line = CallLine()
        for number in 0..<300 { line.add(1, to: "silent-\(number)") }
        for count in [CallLine.outsideCallCountMax, 300 - CallLine.outsideCallCountMax] {
            let calls = line.takeAll()
            XCTAssertEqual(calls.count, count)
            for call in calls { line.end(call, isTimedOut: true) }
        }
        for number in 0..<300 { line.add(1, to: "silent-\(number)") }
        XCTAssertEqual(line.takeAll().count, CallLine.unansweredCallCountMax)
        line.add(100, to: "healthy")
        XCTAssertEqual(line.answerOnce(), [1, 16])
    }

    func testASilentPathLeavesSlotsToTheOthersOfItsServer() {
        for hasIDs in [false, true] {
            let line = CallLine()
            line.add(120, to: "shop") { hasIDs ? "silent/\($0)" : "silent" }
            XCTAssertEqual([line.takeAll().count, line.takeAll(second: 1).count], [16, hasIDs ? 8 : 0])
            line.add(100, to: "shop")
            XCTAssertEqual(line.answerOnce(second: 2), [1, 16])
        }
    }

    func testNamespacesWithoutACallGetTheSpareSlots() {
        let line = CallLine()
        for number in 0..<300 { line.add(1, to: "\(number)") }
        XCTAssertEqual(line.takeAll().count, CallLine.outsideCallCountMax)
        for namespace in UInt32(1)...20 { line.add(5, to: "0", of: namespace) }
        XCTAssertEqual(line.takeAll().map(\.attempt.namespace), Array(1...UInt32(CallLine.spareCallCountMax)))
    }

    func testNamespacesShareAServerHoweverManyPathsTheyCall() {
        let line = CallLine()
        line.add(100, to: "shop") { "orders/\($0)" }
        line.add(100, to: "shop", of: 1)
        XCTAssertEqual(line.takeAll().count { $0.attempt.namespace == 1 }, CallLine.originCallCountMax / 2)
    }

    func testTheMemoryOfCallsIsBounded() {
        let line = CallLine()
        for number in 0..<300 { line.add(1, to: "\(number)") }
        XCTAssertEqual(line.takeAll(byteCount: 4 << 20).count, CallLine.outsideByteCountMax / (4 << 20))
    }

    private func kind(
        _ call: NexusCall.Kind, _ status: Int, type: String? = nil, fields: HTTPFields = [], attempt: Int32 = 1
    ) -> NexusOutcomeKind {
        let body =
            type.map { #"{"metadata":{"type":"nexus.HandlerError"},"details":{"type":"\#($0)"}}"# }
            ?? #"{"message":"no route"}"#
        return call.outcome(
            of: .init(status: status, fields: fields, body: Array(body.utf8)), attempt: attempt, wallMilliseconds: 0
        ).kind
    }

    func testTheRefusalOfAProxyIsRetriedAndThatOfAHandlerIsNot() {
        for status in [401, 403, 404] {
            XCTAssertEqual(
                [kind(.callback, status, attempt: 100), kind(.cancel, status), kind(.start, status)],
                [.retry, .retry, .failed])
            XCTAssertEqual(kind(.cancel, status, attempt: NexusCall.proxiedCancelAttemptCountMax), .failed)
            XCTAssertEqual(kind(.callback, status, type: "NOT_FOUND"), .failed)
            XCTAssertEqual(kind(.callback, status, fields: [(NexusHeader.retryable, "false")]), .failed)
        }
    }

    func testTheTypeInTheBodyBeatsTheStatus() {
        for status in [500, 502] { XCTAssertEqual(kind(.start, status, type: "BAD_REQUEST"), .failed) }
        XCTAssertEqual(kind(.start, 400, type: "UNAVAILABLE"), .retry)
    }

    func testRetryAfterIsSecondsOrADate() {
        let cases: [String: Int64] = [
            "20": 20_000, "-1": 0, "soon": 0, "99999999999999999999": 4_294_967_295_000,
            "Sun, 09 Sep 2001 01:47:00 GMT": 20_000,
            "Sunday, 09-Sep-01 01:47:00 GMT": 20_000, "Sun Sep  9 01:47:00 2001": 20_000,
            "Sat, 08 Sep 2001 01:47:00 GMT": 0,
        ]
        for (text, wait) in cases {
            let response = OutsideResponse(status: 429, fields: [("retry-after", text)])
            let outcome = NexusCall.Kind.callback.outcome(of: response, attempt: 1, wallMilliseconds: 1_000_000_000_000)
            XCTAssertEqual(outcome.retryAfterMilliseconds, wait, text)
        }
        let fields: HTTPFields = [
            ("retry-after", "Sun, 09 Sep 2001 01:47:00 GMT"), ("date", "Sun, 09 Sep 2001 01:46:00 GMT"),
        ]
        XCTAssertEqual(RetryAfter.milliseconds(in: fields, now: 0), 60_000)
    }
}
