import RaftoralBase
import RaftoralModel
import XCTest

@testable import RaftoralEngine

final class RequestLedgerTests: XCTestCase {
    /// The vectors that the authors of SipHash publish for 128 bits.
    func test_fingerprintsAreThoseOfSipHash() {
        let key = SipKey(low: 0x0706_0504_0302_0100, high: 0x0F0E_0D0C_0B0A_0908)
        func fingerprint(_ count: Int) -> String {
            let hash = (0..<count).map { UInt8($0) }.withUnsafeBytes { Fingerprint($0, key: key) }
            var writer = ByteWriter()
            writer.append(fixed: hash.low)
            writer.append(fixed: hash.high)
            return writer.bytes.map { String($0 >> 4, radix: 16) + String($0 & 15, radix: 16) }.joined()
        }
        XCTAssertEqual(fingerprint(0), "a3817f04ba25a8e66df67214c7550293")
        XCTAssertEqual(fingerprint(1), "da87c1d86b99af44347659119b22fc45")
        XCTAssertEqual(fingerprint(8), "3b62a9ba6258f5610f83e264f31497b4")
        XCTAssertEqual(fingerprint(15), "5493e99933b0a8117e08ec0f97cfc3d9")
    }

    private func entry(_ number: UInt64) -> (Fingerprint, RequestLedger.Answer) {
        guard let answer = RequestLedger.Answer(.swapped(number % 2 == 0, revision: number)) else {
            invariantBroken("a swap is remembered")
        }
        return (Fingerprint("\(number)", key: SipKey(low: 1, high: 2)), answer)
    }

    func test_whatIsRememberedIsFoundAndWhatIsForgottenIsNot() throws {
        var ledger = RequestLedger()
        for number in UInt64(0)..<20_000 {
            let (fingerprint, answer) = entry(number)
            XCTAssertNil(ledger.sequence(of: fingerprint))
            ledger.forget(at: Int64(number), keptMilliseconds: 3_000, countMin: 0)
            ledger.remember(fingerprint, answer, at: Int64(number))
            if number % 977 == 0 {
                for known in UInt64(0)...number {
                    let found = ledger.sequence(of: entry(known).0)
                    XCTAssertEqual(found, known >= ledger.first ? known : nil)
                    if let found { XCTAssertEqual(ledger[found].answer, entry(known).1) }
                }
            }
            // Nothing younger than it should be, and not much that is older.
            XCTAssertTrue(number < 3_000 || (2_999...5_000).contains(number - ledger.first), "\(ledger.first)")
        }
        var copy = RequestLedger(first: ledger.first)
        for piece in ledger.pieces(from: 0) { try copy.append(piece) }
        XCTAssertEqual(copy.pieces(from: 0), ledger.pieces(from: 0))
        XCTAssertEqual(copy.sequence(of: entry(19_999).0), 19_999)
    }

    func test_piecesMayBeginAnywhereAndFollowEachOther() throws {
        var ledger = RequestLedger()
        var copy = RequestLedger()
        var random = SeededRandom(seed: 3)
        for number in UInt64(0)..<5_000 {
            let (fingerprint, answer) = entry(number)
            ledger.remember(fingerprint, answer, at: Int64(number))
            guard Int.random(in: 0..<200, using: &random) == 0 else { continue }
            let pieces = ledger.pieces(from: copy.end)
            XCTAssertThrowsError(try copy.append(RequestPiece(end: 1 << 40, newestMilliseconds: 0, entries: [1])))
            for piece in pieces { try copy.append(piece) }
            XCTAssertThrowsError(try copy.append(try XCTUnwrap(pieces.last)), "each comes once")
            XCTAssertEqual(copy.end, number + 1)
        }
        XCTAssertThrowsError(try RequestLedger(checkedFirst: 1023))
    }

    func test_theNewestStayWhateverTheirAge() {
        var ledger = RequestLedger()
        for number in UInt64(0)..<10_000 {
            ledger.remember(entry(number).0, entry(number).1, at: 0)
        }
        ledger.forget(at: .max, keptMilliseconds: 60_000, countMin: 5_000)
        XCTAssertGreaterThanOrEqual(ledger.count, 5_000)
        XCTAssertLessThan(ledger.count, 5_000 + 2 * RequestLedger.chunkEntryCount)
    }
}
