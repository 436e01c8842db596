import RaftoralBase
import RaftoralRaft
import XCTest

@testable import RaftoralArchive

private final class InstantStore: ObjectStore, Work {
    let location = "memory"
    var objects: [String: [UInt8]] = [:] { didSet { names = objects.keys.sorted() } }
    var names: [String] = []
    var listCount = 0

    func create(_ name: String, _ content: [UInt8], completion: @escaping Completion<Bool>) {
        let isFree = objects[name] == nil
        if isFree { objects[name] = content }
        completion(.success(isFree))
    }

    func get(_ name: String, byteCountMax: Int, completion: @escaping Completion<[UInt8]?>) {
        completion(.success(objects[name]))
    }

    func list(_ prefix: String, after: String, countMax: Int, completion: @escaping Completion<[String]>) {
        listCount += 1
        completion(.success(Array(names.filter { $0 > after && $0.hasPrefix(prefix) }.prefix(countMax))))
    }

    func delete(_ name: String, completion: @escaping Completion<Void>) {
        objects[name] = nil
        completion(.success(()))
    }

    func perform<Output: Sendable>(_ body: @escaping @Sendable () -> Output, completion: @escaping (Output) -> Void) {
        completion(body())
    }
}

final class ArchiveChainTests: XCTestCase {
    private let store = InstantStore()
    private var chain: ArchiveChain { ArchiveChain(store, clusterID: "c", keys: .plain, work: store) }

    @discardableResult
    private func append(_ indexes: ClosedRange<UInt64>) async throws -> String {
        var before = ObjectHeader(.entries)
        before.last = LogIndex(indexes.lowerBound - 1)
        let entries = indexes.map { Entry(term: 1, index: LogIndex($0)) }
        switch try await chain.append(LogObject(before.next(.entries), entries: entries)) {
        case .link(let header): return "until \(header.last)"
        case .pruned(let floor): return "below \(floor)"
        }
    }

    private func addImage(at index: UInt64, partCount: UInt64 = 1) {
        let image = ImageName(index: LogIndex(index), milliseconds: Int64(index), id: 1)
        var manifest = ObjectHeader(.manifest)
        (manifest.image, manifest.last, manifest.partCount, manifest.imageByteCount) = (
            image, image.index, partCount, 9
        )
        let name = chain.names.manifest(of: image)
        store.objects[chain.names.part(0, of: image)] = []
        store.objects[name] = try? chain.codec.encode(manifest, [], as: name)
    }

    func testTheSecondWriterOfANameContinuesAfterTheFirst() async throws {
        let outcomes = [try await append(1...3), try await append(1...9), try await append(4...9)]
        XCTAssertEqual(outcomes, ["until 3", "until 3", "until 9"])
    }

    func testPruningKeepsTheObjectThatCoversTheImageAndVoidsEarlierNames() async throws {
        for first in stride(from: UInt64(1), to: 40, by: 10) { try await append(first...first + 9) }
        for index: UInt64 in [5, 25, 35] { addImage(at: index) }
        let outcome = try await Pruner(chain).prune(before: 30)
        let (names, images) = (try await chain.logNames(after: 0), try await ArchiveImages(chain).complete())
        XCTAssertEqual(outcome.deletedCount, 4)
        XCTAssertEqual(names, [21, 31])
        XCTAssertEqual(images.map(\.index), [25, 35])
        let (late, end) = (try await append(11...50), try await chain.end())
        XCTAssertEqual(late, "below 21")
        XCTAssertEqual(end?.last, 40)
    }

    func testPruningDoesNotRelyOnAnImageThatLacksAPart() async throws {
        for first in stride(from: UInt64(1), to: 40, by: 10) { try await append(first...first + 9) }
        addImage(at: 15)
        addImage(at: 25, partCount: 2)
        let outcome = try await Pruner(chain).prune(before: 30)
        XCTAssertEqual(outcome.keptImage?.index, 15)
    }

    func testAnImageCountsOnceTheChainHasReachedIt() async throws {
        try await append(1...10)
        for index: UInt64 in [10, 11] { addImage(at: index) }
        let before = try await ArchiveImages(chain).newest()
        try await append(11...11)
        let after = try await ArchiveImages(chain).newest()
        XCTAssertEqual([before?.name.index, before?.logName, after?.name.index, after?.logName], [10, 1, 11, 11])
    }

    func testTheLastNameOfALongLogTakesFewLists() async throws {
        let chain = chain
        let indexes = (0..<30_000).map { LogIndex(1 + 7 * UInt64($0)) }
        store.names = indexes.map(chain.names.log)
        for high: LogIndex in [1, 6_993, 6_994, 7_000, 100_000, LogIndex(1 << 61)] {
            store.listCount = 0
            let found = try await chain.lastName(from: 1, to: high)
            XCTAssertEqual(found, indexes.last { $0 <= high })
            XCTAssertLessThan(store.listCount, 15)
        }
    }

    func testOnlyFoldersWithALogAreClusters() async throws {
        store.names = ["a-b/1/log/1", "a/1/floor/1", "a/1/log/1", "ab/1/log/1", "d/1/image/1", "notes", "probe/1"]
        let found = try await ArchiveChain.clusterIDs(in: store)
        XCTAssertEqual(found, ["a-b", "a", "ab"])
    }
}
