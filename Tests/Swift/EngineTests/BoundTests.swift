import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// No workflow can harm a node: its state has a bound, can be read, and holds only what clients can read.
final class BoundTests: XCTestCase {
    private let bench = Bench()

    override func setUp() { bench.start() }

    private func complete(_ commands: [Temporal.Command.Attributes]) -> ExecutionResult {
        if bench.run.state.workflowTask == nil { bench.signal("s") }
        let request = Temporal.RespondWorkflowTaskCompletedRequest(commands: commands.map { .init(attributes: $0) })
        return bench.apply(.completeWorkflowTask(.init(token: bench.take(), request: request)))
    }

    // MARK: - Failures

    func test_onlyTheBeginningOfAFailureIsKeptBetweenAttempts() throws {
        _ = complete([.activity()])
        let cause = Temporal.Failure(message: "why").encoded()
        bench.end(
            bench.takeActivity(), .failed, failure: .init(message: String(repeating: "é", count: 500_000), cause: cause)
        )
        let kept = bench.run.wholeState.activities[0].lastFailure
        XCTAssertLessThanOrEqual(kept.count, Temporal.Failure.keptByteCountMax)
        let beginning = try Temporal.Failure(decoding: Temporal.Failure(decoding: kept).cause).message
        XCTAssertEqual(Set(beginning), ["é"])
        XCTAssertGreaterThan(beginning.count, 1_000)
    }

    func test_aFailureWithNULStaysNonRetryable() {
        _ = complete([.activity()])
        let failure = Temporal.Failure(
            message: "a#b", failureInfo: .applicationFailureInfo(.init(type: "#", nonRetryable: true)))
        let bytes = failure.encoded().map { $0 == UInt8(ascii: "#") ? 0 : $0 }
        bench.apply(.endActivity(.init(target: .init(token: bench.takeActivity()), outcome: .failed, content: bytes)))
        XCTAssertTrue(bench.events.contains("activityTaskFailed"))
        XCTAssertEqual(Temporal.Failure(reading: bytes)?.message, "a\u{FFFD}b")
    }

    // MARK: - Size

    func test_heartbeatsCannotFillARun() {
        _ = complete((0..<12).map { .activity("\($0)") })
        let tokens = (0..<12).map { bench.takeActivity($0) }
        let results = tokens.map {
            bench.apply(.heartbeat(.init(target: .init(token: $0), details: [UInt8](repeating: 1, count: 2_000_000))))
        }
        XCTAssertEqual(results.count(where: { $0 == .heartbeat(isCancelRequested: false) }), 8)
        XCTAssertLessThanOrEqual(bench.run.wholeState.encoded().count, Execution.openByteCountMax)
        XCTAssertEqual(bench.events.count(where: { $0 == "activityTaskFailed" }), 4)
    }

    func test_theOptionsOfActivitiesCannotFillARun() {
        let policy = Temporal.RetryPolicy(
            nonRetryableErrorTypes: Array(repeating: String(repeating: "x", count: 984), count: 60))
        let results = (0..<6).map { task in complete((0..<50).map { .activity("\(task)-\($0)", retry: policy) }) }
        XCTAssertEqual(results.count(where: { $0 == .completed(next: nil, activities: []) }), 5)
        XCTAssertLessThanOrEqual(bench.run.wholeState.encoded().count, Execution.openByteCountMax)
    }

    func test_aStateOfManyEmptyFieldsCanBeReadAgain() throws {
        let command = Temporal.Command.Attributes.activity(
            retry: .init(nonRetryableErrorTypes: Array(repeating: "", count: 200_000)))
        let old = Bench(level: 6)
        old.start()
        old.complete(old.take(), command)
        XCTAssertEqual(try ExecutionState(stored: old.run.wholeState.encoded()).activities.count, 1)
    }

    // MARK: - Search attributes

    private func problem(_ json: String, _ type: Temporal.IndexedValueType?, stated: String? = nil) -> String? {
        var payload = Temporal.Payload(metadata: ["encoding": Array("json/plain".utf8)], data: Array(json.utf8))
        payload.metadata["type"] = stated.map { Array($0.utf8) }
        return Temporal.SearchAttributes(indexedFields: ["A": payload]).problem(type.map { ["A": $0] } ?? [:])
    }

    func test_aSearchAttributeMustHaveItsType() {
        let values: [Temporal.IndexedValueType: (good: [String], bad: [String])] = [
            .keyword: (
                [#""M\u00fcller""#, #" "é\n" "#, #"["a", "b"]"#, "null", "[]"],
                ["1", #""a"#, #""\x""#, "{}", #"["a",]"#, "'a'"]
            ),
            .int: (["-9223372036854775808", "0", "[1]"], ["9223372036854775808", "1.5", "01", "1e3", #""1""#, "-"]),
            .double: (["1", "-0.5e-3"], ["NaN", "1.", ".5", "true"]),
            .bool: (["true", "false"], ["1", "True", "truefalse"]),
            .keywordList: ([#"["a"]"#, "[]"], [#""a""#, "[1]", #"[["a"]]"#, #"["a""b"]"#, "["]),
            .datetime: (
                [#""2028-02-29T23:59:59Z""#, #""2030-01-01T19:00:00.123456789+09:00""#],
                [
                    #""next week""#, #""2100-02-29T00:00:00Z""#, #""2030-01-01T24:00:00Z""#, #""2030-01-01T00:00:00""#,
                    #""0000-01-01T00:00:00Z""#,
                ]
            ),
        ]
        for (type, (good, bad)) in values {
            for json in good { XCTAssertNil(problem(json, type), json) }
            for json in bad { XCTAssertNotNil(problem(json, type), json) }
        }
        XCTAssertNotNil(problem("1", nil, stated: "Keyword"), "SDKs read it by the type that it states")
        XCTAssertNotNil(problem("1", nil, stated: "INDEXED_VALUE_TYPE_KEYWORD_LIST"))
        XCTAssertNotNil(problem("\"\(String(repeating: "x", count: 2_047))\"", nil))
    }

    private func attributes(_ count: Int, from first: Int = 0, size: Int = 1) -> Temporal.SearchAttributes {
        let payload = Temporal.Payload(
            metadata: ["encoding": Array("json/plain".utf8)], data: Array(repeating: 0x31, count: size))
        return .init(
            indexedFields: Dictionary(uniqueKeysWithValues: (first..<first + count).map { ("A\($0)", payload) }))
    }

    func test_upsertsCannotAddUpBeyondTheLimits() {
        func upsert(_ attributes: Temporal.SearchAttributes) -> Bool {
            complete([.upsertWorkflowSearchAttributesCommandAttributes(.init(searchAttributes: attributes))])
                == .completed(next: nil, activities: [])
        }
        XCTAssertTrue(upsert(attributes(100)))
        XCTAssertFalse(upsert(attributes(1, from: 100)))
        XCTAssertTrue(upsert(attributes(15, size: 2_000)))
        XCTAssertFalse(upsert(attributes(15, from: 15, size: 2_000)))
    }

    func test_aRunKeepsTheLargeAttributesThatAnEarlierReleaseAccepted() {
        let old = Bench(level: 6)
        old.request.searchAttributes = attributes(1, size: 100_000)
        old.start()
        old.apply(.raiseLevel(.init(level: 7)))
        guard case .refused(.invalid) = old.start("other") else { return XCTFail("a new start is not checked") }
        let next = Temporal.Command.Attributes.continueAsNewWorkflowExecutionCommandAttributes(
            .init(searchAttributes: old.request.searchAttributes))
        XCTAssertEqual(old.complete(old.take(), next), .completed(next: nil, activities: []))
    }

    // MARK: - Many timers and activities

    func test_aListWithAnIndexBehavesLikeAnArray() {
        var random = SeededRandom(seed: 1)
        var (list, twin) = (PendingList<PendingTimer>(), [PendingTimer]())
        let rules = Rules(level: 7)
        for step in 1...Int64(6_000) {
            let (time, known) = (Int64(random.next() % 50), twin.randomElement(using: &random))
            // It grows and shrinks in turn, across the size at which it has an index.
            if let known, random.next() % 10 < (step / 300 % 2 == 0 ? 4 : 8) {
                guard let place = list.index(of: known.timerID, rules),
                    place == list.index(ofEvent: known.startedEventID),
                    let other = twin.firstIndex(where: { $0.timerID == known.timerID })
                else { return XCTFail("step \(step)") }
                if random.next() % 3 == 0 {
                    list.modify(place) { $0.fireMilliseconds = time }
                    twin[other].fireMilliseconds = time
                } else {
                    XCTAssertEqual(list.remove(at: place).timerID, twin.remove(at: other).timerID)
                    XCTAssertNil(list.index(of: known.timerID, rules))
                }
            } else {
                twin.append(PendingTimer(timerID: "t\(step)", startedEventID: step, fireMilliseconds: time))
                list.append(twin[twin.count - 1])
            }
            XCTAssertEqual(list.map(\.startedEventID), twin.map(\.startedEventID))
            let first = twin.min { $0.fireMilliseconds < $1.fireMilliseconds }
            XCTAssertEqual(list.firstDeadline.map { list[$0.index].timerID }, first?.timerID, "step \(step)")
        }
    }

    func test_aChainRefusesSignalsWhileItsRecentRequestIDsAreTooLarge() {
        let (bench, padding) = (Bench(), String(repeating: "r", count: 935))
        func signal(_ number: Int) -> ExecutionResult { bench.signal("s", requestID: "\(10_000 + number)" + padding) }
        // Each id counts as 1,000 bytes.
        let count = SignalPart.signalIDByteCountMax / 1_000 + 1
        bench.start()
        for number in 0..<count {
            if number == count / 2 { bench.complete(bench.take(), .continued) }
            guard signal(number) == .done else { return XCTFail("signal \(number) is refused") }
        }
        let eventCount = bench.run.history.count
        XCTAssertEqual(
            signal(count),
            .refused(.exhausted("the workflow has got too many signals in the last minute: try again later")))
        XCTAssertEqual(signal(0), .done)
        XCTAssertEqual(bench.run.history.count, eventCount)
        bench.pass(60_001)
        XCTAssertEqual(signal(count), .done)
    }
}
