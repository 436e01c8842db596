import RaftoralBase

/// Tries whether a store keeps the promises of `ObjectStore`. Some accept the condition of a write and ignore it, always or only
/// for concurrent writes. Two leaders could fork the chain there, and a seal would fence nobody.
package struct StoreProbe {
    /// Names for which writers race in the probe of an object store.
    static let probeRaceCount = 3
    /// Writers in each race of the probe of an object store.
    static let probeWriterCount = 4

    private let store: any ObjectStore
    private let prefix: String

    /// Throws `.unfit` with the reason if the store breaks a promise. `id` is random, so that probes do not delete each other's
    /// objects. After a failure the same id may be used again.
    package static func run(_ store: any ObjectStore, id: UInt64) async throws(ObjectStoreError) {
        let probe = StoreProbe(store: store, prefix: "probe/\(id)/")
        let names = (0...probeRaceCount).map { probe.prefix + String($0) }
        do throws(ObjectStoreError) {
            try await probe.writeTwice(names[0])
            for name in names.dropFirst() { try await probe.race(for: name) }
            try await probe.list(names)
        } catch {
            // A store that is down would only delay the report, and a late deletion could disturb the next attempt.
            if error.kind != .unavailable { await probe.remove(names) }
            throw error
        }
        await probe.remove(names)
    }

    private func writeTwice(_ name: String) async throws(ObjectStoreError) {
        // A cache in front of the store would remember these answers.
        _ = try await read(name)
        _ = try await store.list(prefix, after: "", countMax: 100)
        // An earlier attempt may have taken the name, with the same content.
        _ = try await store.create(name, content(0))
        guard try await read(name) == content(0) else { throw broken("a read did not return what was just written") }
        guard try await !store.create(name, content(1)), try await read(name) == content(0) else {
            throw broken("it ignores the condition If-None-Match, and accepted a second write of one name")
        }
    }

    private func race(for name: String) async throws(ObjectStoreError) {
        let writers = 0..<Self.probeWriterCount
        let results: [Int: Result<Bool, ObjectStoreError>] = await completed { completion in
            var results: [Int: Result<Bool, ObjectStoreError>] = [:]
            for writer in writers {
                store.create(name, content(writer)) { result in
                    results[writer] = result
                    if results.count == writers.count { completion(results) }
                }
            }
        }
        let winners = writers.filter { results[$0] == .success(true) }
        guard winners.count <= 1 else {
            throw broken(
                "it ignores the condition If-None-Match for concurrent writes, and accepted \(winners.count) of one name"
            )
        }
        // Losers may fail, as with S3's 409. The winner's answer may be lost.
        let stored = try await read(name)
        if stored == nil, winners.isEmpty { for writer in writers { _ = try results[writer]?.get() } }
        guard (winners.isEmpty ? Array(writers) : winners).contains(where: { content($0) == stored }) else {
            throw broken("after concurrent writes of one name, a read did not return the one that was accepted")
        }
    }

    private func list(_ names: [String]) async throws(ObjectStoreError) {
        guard try await store.list(prefix, after: "", countMax: 100) == names else {
            throw broken("a list did not show the objects that were just written, in the order of their names")
        }
        guard try await store.list(prefix, after: names[0], countMax: 2) == Array(names[1...2]) else {
            throw broken("a list did not continue after the given name")
        }
    }

    /// Credentials that may not delete leave the objects behind.
    private func remove(_ names: [String]) async {
        for name in names {
            do { try await store.delete(name) } catch { return }
        }
    }

    private func read(_ name: String) async throws(ObjectStoreError) -> [UInt8]? {
        try await store.get(name, byteCountMax: 1 << 10)
    }

    private func content(_ writer: Int) -> [UInt8] {
        Array("Writer \(writer) of Raftoral has tried this store. You may delete this object.\n".utf8)
    }

    private func broken(_ reason: String) -> ObjectStoreError {
        ObjectStoreError(
            .unfit, "\(store.location) cannot keep an archive: \(reason). Upgrade the store, or use another one")
    }
}
