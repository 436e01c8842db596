import RaftoralTelemetry
import XCTest

final class RaftoralLoggerTests: XCTestCase {
    private func records(level: RaftoralLogger.Level = .info, of body: (RaftoralLogger) -> Void) -> [RaftoralLogger
        .Record]
    {
        // A logger writes on the thread that logs.
        nonisolated(unsafe) var records: [RaftoralLogger.Record] = []
        body(RaftoralLogger(level: level) { records.append($0) })
        return records
    }

    func testItWritesItsLevelAndThoseAbove() {
        let levels = RaftoralLogger.Level.allCases
        for (index, threshold) in levels.enumerated() {
            let written = records(level: threshold) { log in for level in levels { log(level, "line") } }
            XCTAssertEqual(written.map(\.level), Array(levels[index...]))
        }
    }

    func testALineThatIsNotWrittenIsNotEvaluated() {
        func costly() -> String {
            XCTFail("it is evaluated")
            return ""
        }
        _ = records { $0(.debug, costly(), ["key": costly()]) }
        RaftoralLogger.silent(.critical, costly(), ["key": costly()])
    }

    func testARecordNamesTheCodeThatLogs() throws {
        let record = try XCTUnwrap(records { $0(.info, "here") }.first)
        XCTAssertEqual(record.line, #line - 1)
        XCTAssertEqual(record.file, #fileID)
        XCTAssertEqual(record.function, #function)
    }

    func testTheTextIsOneLineWithSortedAndQuotedMetadata() {
        let written = records { $0(.warning, "two\nlines", ["d": "x=\"y\"", "b": "", "a": "plain", "c\n": "a b"]) }
        XCTAssertEqual(written.map(\.text), [#"warning two\nlines a=plain b="" "c\n"="a b" d="x=\"y\"""#])
    }
}
