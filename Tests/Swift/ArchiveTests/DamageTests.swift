import RaftoralBase
import XCTest

@testable import RaftoralArchive

final class DamageTests: XCTestCase {
    func testAReplayThatIsBehindALostLinkTakesTheNextImage() throws {
        try ReplayBench.run { bench in
            try await bench.gap(upTo: 1)
            let replayer = bench.replayer()
            try await bench.log(upTo: 2, 4, 5)
            bench.objects[bench.chain.names.log(3)] = nil
            _ = try? await replayer.advance(to: .end)
            XCTAssertEqual(replayer.index, 2)
            try await bench.image(at: 6)
            try await bench.log(upTo: 8)
            _ = try await replayer.advance(to: .end)
            XCTAssertEqual(replayer.index, 8)
        }
    }

    func testAnEarlierImageStandsInForADamagedOne() throws {
        try ReplayBench.run { bench in
            try await bench.gap(upTo: 1)
            let manifest = try await bench.image(at: 3)
            try await bench.log(upTo: 4)
            bench.objects[bench.chain.names.part(0, of: try XCTUnwrap(manifest.image))] = [0]
            let replayer = bench.replayer()
            _ = try await replayer.advance(to: .end)
            XCTAssertEqual(replayer.index, 4)
        }
    }

    func testAnObjectThatExceedsItsAllowanceIsReadAgain() throws {
        try ReplayBench.run { bench in
            try await bench.gap(upTo: 1)
            try await bench.log(upTo: 2, 3, 4)
            var failures = [bench.chain.names.log(3): ObjectStoreError(.refused, "too large")]
            bench.willGet = { failures.removeValue(forKey: $0) }
            let replayer = bench.replayer()
            _ = try await replayer.advance(to: .end)
            XCTAssertEqual([Int(replayer.index.rawValue), failures.count], [4, 0])
        }
    }

    func testAPrunedLogIsFoundWithoutAListFromItsStart() throws {
        try ReplayBench.run { bench in
            let names = bench.chain.names
            bench.objects[names.floor(5)] = []
            bench.willList = { prefix, _ in
                XCTAssertNotEqual(prefix, names.logFolder)
                return nil
            }
            let groups = try await ArchiveChain.choose(nil, in: bench, keys: .plain, work: bench.environment.work)
                .listedGroups()
            XCTAssertEqual(groups, [1])
        }
    }
}
