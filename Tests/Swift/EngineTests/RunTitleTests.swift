import RaftoralBase
import RaftoralEngine
import RaftoralTemporalMessages
import XCTest

final class RunTitleTests: XCTestCase {
    private let key = "0f8fad5b-d9cb-569f-a165-70867728950e"

    private func input(_ values: [(encoding: String, text: String)]) -> [UInt8] {
        values.flatMap { Payload(encoding: $0.encoding, data: Array($0.text.utf8)).list }
    }

    private func json(_ texts: String...) -> [(encoding: String, text: String)] { texts.map { ("json/plain", $0) } }

    func test_aCallReadsAsItsCode() {
        let call = RunTitle(workflowID: "raftoral/object/Section/gig%2F\"1\n/x", type: "Section", method: "hold")
        let arguments = json("\"hold\"", "\"Zo\\u00eb\"", "2") + [("raftoral/keywords", "[\"seats\"]")]
        XCTAssertEqual(call.text(with: input(arguments)), #"Section("gig/\"1\n").hold("Zoë", seats=2)"#)
        let sealed = input([("binary/encrypted", "hold"), ("binary/encrypted", "secret")])
        XCTAssertTrue(call.text(with: sealed).hasSuffix(".hold(…)"))
    }

    func test_onlyTheIDsOfOurSDKsNameItemsAndBatches() {
        XCTAssertEqual(RunTitle(workflowID: "re-size-\(key)-17").text, "re-size, item 17")
        XCTAssertEqual(RunTitle(workflowID: "map-\(key)-from-500").text, "map, items from 500")
        for suffix in ["", "@0199c82c-c000-7000-8000-000000000001"] {
            XCTAssertEqual(RunTitle(workflowID: "raftoral/children/ada" + suffix).text, "children, from \"ada\"")
        }
        for id in ["", "-", "order-17", "\(key)-1", "resize-\(key)", "other-\(key)-1", "raftoral/object/Section/a/b"] {
            XCTAssertTrue(RunTitle(workflowID: id, type: "resize").isOrdinary, id)
        }
    }

    func test_argumentsAreBounded() {
        let long = json(String(repeating: "9", count: 100_000))
        XCTAssertEqual(ValueText.arguments(input(long)), String(repeating: "9", count: 120) + "…")
        XCTAssertEqual(ValueText.arguments(input(long), isWhole: true).count, 100_000)
        XCTAssertEqual(ValueText.arguments(input((1...99).flatMap { json("\($0)") })), "1, 2, 3, 4, 5, 6, 7, 8, …")
        XCTAssertEqual(ValueText.arguments(input(json("1") + [("raftoral/keywords", "[\"a\",\"b\"]")])), "b=1")
    }

    func test_elapsedTimesHaveTwoUnits() {
        let texts = [0, 999, 1_250, 59_999, 61_500, 3_661_000, 90_061_000].map(ValueText.elapsed)
        XCTAssertEqual(texts, ["0s", "999ms", "1.2s", "59.9s", "1m1s", "1h1m", "1d1h"])
    }
}
