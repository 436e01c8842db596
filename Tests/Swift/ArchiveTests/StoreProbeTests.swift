import RaftoralArchive
import RaftoralBase
import XCTest

final class StoreProbeTests: XCTestCase {
    private func failure(of store: FlawedStore) async -> ObjectStoreError? {
        do { try await StoreProbe.run(store, id: 7) } catch { return error }
        return nil
    }

    func testAStoreThatKeepsItsPromisesPassesAgainAndAgain() async {
        for flaw in [nil, FlawedStore.Flaw.mayNotDelete, .losersConflict, .losesWinnersAnswer] {
            let store = FlawedStore(flaw)
            for _ in 0..<2 {
                let failure = await failure(of: store)
                XCTAssertNil(failure)
                XCTAssertEqual(store.objects.isEmpty, flaw != .mayNotDelete)
            }
        }
    }

    func testEachBrokenPromiseIsRefusedWithItsReason() async {
        let reasons: [FlawedStore.Flaw: String] = [
            .replaces: "a second write", .replacesInRaces: "accepted 4 of one name",
            .keepsLoser: "the one that was accepted",
            .cachesMisses: "what was just written", .listsLate: "a list did not show",
            .listsFromStart: "did not continue",
        ]
        for (flaw, reason) in reasons {
            let failure = await failure(of: FlawedStore(flaw))
            XCTAssertTrue(failure?.kind == .unfit && failure?.description.contains(reason) == true, "\(flaw)")
        }
    }

    func testAnOutageIsNoBrokenPromise() async {
        let failure = await failure(of: FlawedStore(.failsInRaces))
        XCTAssertEqual(failure?.kind, .unavailable)
    }
}

/// It answers at once. Writes count as concurrent when no read is between them.
private final class FlawedStore: ObjectStore {
    enum Flaw {
        case mayNotDelete, losersConflict, losesWinnersAnswer, failsInRaces
        case replaces, replacesInRaces, keepsLoser, cachesMisses, listsLate, listsFromStart
    }

    let location = "flawed"
    private(set) var objects: [String: [UInt8]] = [:]
    private let flaw: Flaw?
    private var misses: Set<String> = []
    private var isWriting = false

    init(_ flaw: Flaw?) { self.flaw = flaw }

    func create(_ name: String, _ content: [UInt8], completion: @escaping Completion<Bool>) {
        let (isConcurrent, isRaced) = (exchange(&isWriting, with: true), !name.hasSuffix("/0"))
        let busy = ObjectStoreError(.unavailable, "busy")
        if (flaw == .failsInRaces && isRaced) || (flaw == .losersConflict && isConcurrent) {
            return completion(.failure(busy))
        }
        let wins = objects[name] == nil || flaw == .replaces || (flaw == .replacesInRaces && isConcurrent)
        if wins || (flaw == .keepsLoser && isConcurrent) { objects[name] = content }
        completion(flaw == .losesWinnersAnswer && wins && isRaced ? .failure(busy) : .success(wins))
    }

    func get(_ name: String, byteCountMax: Int, completion: @escaping Completion<[UInt8]?>) {
        isWriting = false
        if flaw == .cachesMisses, objects[name] == nil { misses.insert(name) }
        completion(.success(misses.contains(name) ? nil : objects[name]))
    }

    func list(_ prefix: String, after: String, countMax: Int, completion: @escaping Completion<[String]>) {
        let names = objects.keys.filter { $0.hasPrefix(prefix) && ($0 > after || flaw == .listsFromStart) }.sorted()
        completion(.success(Array(names.dropLast(flaw == .listsLate ? 1 : 0).prefix(countMax))))
    }

    func delete(_ name: String, completion: @escaping Completion<Void>) {
        guard flaw != .mayNotDelete else { return completion(.failure(ObjectStoreError(.refused, "denied"))) }
        objects[name] = nil
        completion(.success(()))
    }
}
