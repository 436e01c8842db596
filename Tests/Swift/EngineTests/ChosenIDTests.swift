import RaftoralBase
import RaftoralEngineMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// The traces in Traces/IDs have the rules. These tests have the limit and the comparison of inputs.
final class ChosenIDTests: XCTestCase {
    func testAFullFunctionRefusesNewIDsAndForgetsNoneEarly() throws {
        let bench = Bench()
        bench.request.header = [UInt8]().setting(header: SDKName.formatHeaderPrefix + "2")
        bench.start()
        bench.signal("pay", requestID: "first")
        let first = bench.run
        let free = ChosenIDPart.chosenIDByteCountMax - 64 - 2 * IDRecord.byteCount
        first.state.chosenIDs?.own += [UInt8](repeating: 0, count: free - free % IDRecord.byteCount)
        first.state.sdkFormat = 0
        let task = bench.take()
        first.state.sdkFormat = 2
        bench.complete(task, .continueAsNewWorkflowExecutionCommandAttributes(.init()))

        XCTAssertEqual(bench.signal("pay", requestID: "last"), .done)
        bench.now += ChosenIDPart.chosenIDMillisecondsMin
        guard case .refused(.precondition) = bench.signal("pay", requestID: "further") else {
            return XCTFail("the function takes an id beyond its limit")
        }
        XCTAssertEqual(bench.signal("pay", requestID: String(repeating: "a", count: 32)), .done)
        XCTAssertEqual(
            bench.signal("refund", requestID: "first"),
            .refused(.idInUse(.signal, id: "first", runID: first.state.runID, eventID: 3)))
        bench.now += 1
        XCTAssertEqual(bench.signal("pay", requestID: "further"), .done)
    }

    func testOnlyTheSpellingOfJSONDoesNotCount() {
        let same = [
            (#"{"a":1,"b":{"c":[1,2],"d":null}}"#, #" { "b": {"d": null, "c": [1, 2]}, "a": 1 }"#),
            (#"[{"a":1,"b":2}]"#, #"[{"b":2,"a":1}]"#), (#""é😀/<""#, #""\u00e9\ud83d\ude00\/\u003c""#),
        ]
        let other = [
            ("[1,2]", "[2,1]"), (#"{"a":1,"b":2}"#, #"{"a":2,"b":1}"#), (#"{"a":[1,2]}"#, #"{"a":[2,1]}"#),
            (#""a b""#, #""ab""#), (#""1""#, "1"), (#"["a","b"]"#, #"["a\",\"b"]"#), ("{}", "[]"),
            (#"{"a":{"b":1},"c":2}"#, #"{"a":{"b":1,"c":2}}"#), (#"[{"a":1},{"a":2}]"#, #"[{"a":2},{"a":1}]"#),
            (#"{"a":"\u"#, #"}}]"\"#), (String(repeating: "{", count: 999) + "1", String(repeating: "{", count: 999)),
        ]
        for (one, second) in same { XCTAssertEqual(digest(one).likeness(to: digest(second)), .same, one) }
        for (one, second) in other { XCTAssertEqual(digest(one).likeness(to: digest(second)), .other, one) }
    }

    func testNotesCountOnlyIfBothRequestsHaveThem() {
        let deposit = digest("5", notes: #"{"class":"Deposit"}"#)
        XCTAssertEqual(digest("5", notes: #"{"class":"Withdrawal"}"#).likeness(to: deposit), .other)
        XCTAssertEqual(digest("5").likeness(to: deposit), .same)
    }

    private func digest(_ json: String, notes: String? = nil) -> RequestDigest {
        var payload = Temporal.Payload(metadata: ["encoding": Array("json/plain".utf8)], data: Array(json.utf8))
        payload.metadata[SDKName.notesKey] = notes.map { Array($0.utf8) }
        return RequestDigest(names: ["pay"], payloads: Temporal.Payloads(payloads: [payload]).encoded()[...])
    }
}
