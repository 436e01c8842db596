import RaftoralBase
import XCTest

@testable import RaftoralSimulator

/// The fuzz targets for tokens, with the highest and lowest values in each number, and with some random inputs.
final class TokenTests: XCTestCase {
    func testNoTokenEndsANodeOrReachesAnotherNamespace() throws {
        typealias Change = TokenProbe.Change
        var random = SeededRandom(seed: 1)
        var inputs: [[UInt8]] = [[1, Change.flipsBits.rawValue]]
        for edge in 0..<UInt8(TokenProbe.edges.count) {
            inputs.append([0, Change.writesNumber.rawValue, edge])
            for field: UInt8 in 1...5 {
                for owner: UInt8 in 0...1 { inputs.append([owner, Change.setsNumbers.rawValue, field, edge]) }
            }
        }
        inputs += (0..<20).map { count in (0..<count).map { _ in UInt8.random(in: 0...255, using: &random) } }
        for kind in TokenKind.allCases {
            var probe = try TokenProbe(kind)
            for input in inputs {
                XCTAssertNoThrow(try probe.send(input), "\(kind): \(input)")
                guard probe.isUsedUp else { continue }
                probe.end()
                probe = try TokenProbe(kind)
            }
            probe.end()
        }
    }

    func testAnUnchangedTokenOfEachKindIsAccepted() throws {
        for kind in TokenKind.allCases {
            let probe = try TokenProbe(kind)
            defer { probe.end() }
            try probe.send([0, TokenProbe.Change.flipsBits.rawValue])
            XCTAssertGreaterThan(probe.acceptedCount, 0, "\(kind)")
        }
    }
}
