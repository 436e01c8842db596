import XCTest

@testable import RaftoralBase

final class ProgramArgumentsTests: XCTestCase {
    func testEachArgumentEndsWithANul() throws {
        XCTAssertEqual(
            try ProgramArguments.parse(Array("raftoral\0\0--id\0ü\n\0".utf8)), ["raftoral", "", "--id", "ü\n"])
        XCTAssertEqual(try ProgramArguments.parse([]), [])
    }

    func testWhatIsNoTextIsRefusedByItsPlace() {
        XCTAssertThrowsError(try ProgramArguments.parse(Array("raftoral\0--input\0".utf8) + [0xFF, 0])) { error in
            XCTAssertEqual("\(error)", "Argument 2, '\u{FFFD}', holds bytes that are not UTF-8 text.")
        }
    }

    func testTheyAreThoseOfTheProcess() throws {
        XCTAssertEqual(try ProgramArguments.read(), CommandLine.arguments)
    }
}
