import Raftoral
import RaftoralAccess
import RaftoralCluster
import RaftoralNode
import XCTest

/// The same text, saved by different people and programs.
final class SavedTextTests: XCTestCase {
    private let text = "# who\nanyone reader\ncert Zoë admin\n"

    private func utf16(_ text: String, isBigEndian: Bool) -> [UInt8] {
        text.utf16.flatMap { unit in
            let bytes = [UInt8(unit >> 8), UInt8(unit & 0xFF)]
            return isBigEndian ? bytes : bytes.reversed()
        }
    }

    func testEverySpellingGivesTheSameText() throws {
        let windows = text.replacing("\n", with: "\r\n")
        let variants: [(String, [UInt8])] = [
            ("clean", Array(text.utf8)),
            ("byte-order mark", [0xEF, 0xBB, 0xBF] + Array(text.utf8)),
            ("Windows", Array(windows.utf8)),
            ("Windows with a mark", [0xEF, 0xBB, 0xBF] + Array(windows.utf8)),
            ("old Macintosh", Array(text.replacing("\n", with: "\r").utf8)),
            ("UTF-16, little-endian", [0xFF, 0xFE] + utf16(text, isBigEndian: false)),
            ("UTF-16, big-endian", [0xFE, 0xFF] + utf16(text, isBigEndian: true)),
            ("UTF-16 of Windows", [0xFF, 0xFE] + utf16(windows, isBigEndian: false)),
        ]
        for (name, bytes) in variants {
            XCTAssertEqual(try SavedText(decoding: bytes).text, text, name)
            XCTAssertEqual(
                try AccessPolicy(parsing: SavedText(decoding: bytes).text), try AccessPolicy(parsing: text), name)
        }
    }

    func testWhatCannotBeReadForCertainIsRefusedWithItsPlace() {
        func reason(_ bytes: [UInt8]) -> String? {
            do { _ = try SavedText(decoding: bytes) } catch { return "\(error)" }
            return nil
        }
        // "Zoë" of a Western European code page.
        let legacy = Array("anyone reader\ncert Zo".utf8) + [0xEB] + Array(" admin\n".utf8)
        XCTAssertEqual(reason(legacy), "line 2 is not UTF-8 text: save the file as UTF-8")
        let rule = "anyone reader\n"
        for bytes in [Array("a b\0c".utf8), utf16(rule, isBigEndian: false), utf16(rule, isBigEndian: true)] {
            XCTAssertEqual(
                reason(bytes),
                "it holds NUL bytes, so it is binary, or UTF-16 without a byte-order mark: save it as UTF-8")
        }
        XCTAssertEqual(reason(utf16(text, isBigEndian: false)), "line 3 is not UTF-8 text: save the file as UTF-8")
        // Half a code unit, half a surrogate pair, and UTF-32.
        let damaged: [[UInt8]] = [[0x41], [0x41, 0, 0x42], [0, 0xD8], [0, 0, 0x41, 0, 0, 0]]
        for bytes in damaged { XCTAssertNotNil(reason([0xFF, 0xFE] + bytes)) }
        XCTAssertNil(reason([]))
    }

    func testAnAccessFileOfWindowsHasItsRules() throws {
        let policy = try AccessPolicy(parsing: "# who\r\nanyone reader\r\n")
        XCTAssertEqual(policy, try AccessPolicy(parsing: "anyone reader"))
        XCTAssertThrowsError(try AccessPolicy(parsing: "# who\r\nanybody reader\r\n")) {
            XCTAssertEqual("\($0)", "line 2: 'anybody' is none of token, cert, anyone, subject, group, email")
        }
    }
}
