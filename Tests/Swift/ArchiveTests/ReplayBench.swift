import RaftoralBase
import RaftoralCluster
import RaftoralMessages
import RaftoralRaft
import RaftoralReactor
import RaftoralStorage
import XCTest

@testable import RaftoralArchive

/// Its state is the list of the indexes that it has applied, so a lost or a repeated entry shows.
final class ListMachine: ReplayedMachine {
    var indexes: [UInt8] = []
    let (newestMilliseconds, recognisedProposalCount, wantsStoring) = (Int64(0), UInt64(0), false)
    let proposers: [NodeID] = [9]
    let split: SplitState? = SplitState(plan: 2, index: 4, founders: [5], phase: .frozen)
    let highestGroup = GroupID.firstWorkflows

    func apply(_: ArraySlice<UInt8>, _ entry: AppliedEntry, proposal _: AnyObject?) -> Bool {
        indexes.append(UInt8(truncatingIfNeeded: entry.index.rawValue))
        return true
    }

    func checksums(after _: LogIndex) -> @Sendable (StateDatabase) throws(StorageError) -> GetChecksumsResponse {
        let table = TableChecksum(name: "list", checksum: UInt64(StateFiles.checksumOf(indexes)))
        return { _ throws(StorageError) in GetChecksumsResponse(tables: [table]) }
    }

    var preparation: @Sendable (StoredState) throws -> PreparedState { { PreparedState($0.blob ?? []) } }
    func take(_ prepared: PreparedState) { indexes = prepared.content as? [UInt8] ?? [] }
    func fill(_ batch: inout StateBatch) { batch.blob = indexes }
    func didRewind(to _: LogIndex) { indexes.append(0) }
    func restore(snapshotFile _: [UInt8]) {}
    func begin(level _: UInt32, milliseconds _: Int64, random _: inout SeededRandom) {}
    func evict() {}
}

/// A store in memory, and the writer of its chains. Entry N has the time of N seconds.
final class ReplayBench: ObjectStore {
    let location = "memory"
    var environment: Environment
    let machines = StateMachines(schema: StateSchema(version: 1, tables: [])) { _ in ListMachine() }
    var limits = Limits()
    var objects: [String: [UInt8]] = [:]
    /// Runs before each read, and may fail it.
    var willGet: (String) -> ObjectStoreError? = { _ in nil }
    /// Runs before each list, and may replace its answer.
    var willList: (_ prefix: String, _ countMax: Int) -> [String]? = { _, _ in nil }
    var clusterID = "old"
    var group = GroupID.firstWorkflows
    var end = ObjectHeader(.entries)

    private init(_ loop: EventLoop) {
        environment = loop.environment(disk: MemoryDisk(), randomSeed: 0)
        limits.node.storeEntryCount = 4
    }

    static func run(_ body: @escaping (ReplayBench) async throws -> Void) throws {
        let loop = try EventLoop()
        let bound = LoopBound((body: body, bench: ReplayBench(loop)), to: loop)
        loop.start {
            do { try await bound.value.body(bound.value.bench) } catch { XCTFail("\(error)") }
            loop.stop()
        }
        loop.run()
        loop.close()
    }

    var chain: ArchiveChain {
        ArchiveChain(self, clusterID: clusterID, group: group, keys: .plain, work: environment.work)
    }

    func replayer(in directory: String = "/state") -> Replayer {
        Replayer(chain: chain, directory: directory, machines: machines, environment: environment, limits: limits)
    }

    // MARK: - Writing

    func append(_ object: LogObject) async throws {
        _ = try await chain.append(object)
        end = object.header
    }

    func entries(upTo last: UInt64) -> [Entry] {
        (end.last.rawValue + 1...last).map { index in
            var envelope = ByteWriter()
            envelope.append(UInt8(1))
            for number in [index * 1_000, 1, 1, index] { envelope.append(fixed: number) }
            return Entry(term: 1, index: LogIndex(index), kind: .normal, data: envelope.bytes)
        }
    }

    func log(upTo lasts: UInt64...) async throws {
        for last in lasts { try await append(LogObject(end.next(.entries), entries: entries(upTo: last))) }
    }

    func gap(upTo last: UInt64) async throws {
        var (gap, manifest) = (end.next(.gap), try await image(at: last))
        (gap.last, gap.lastMilliseconds) = (manifest.last, manifest.lastMilliseconds)
        (gap.digestAfter, gap.image) = (manifest.digestAfter, manifest.image.take())
        try await append(LogObject(gap))
    }

    /// Precondition: the chain has not reached the index.
    @discardableResult
    func image(at index: UInt64, state: [UInt8]? = nil) async throws -> ObjectHeader {
        var manifest = LogObject(end.next(.manifest), entries: entries(upTo: index)).header
        let disk = MemoryDisk()
        let store = try StateStore(
            group, directory: "/image", schema: machines.schema, disk: disk, work: environment.work)
        let metadata = SnapshotMetadata(index: LogIndex(index), term: 1, confState: ConfState(voters: [2]))
        var batch = StateBatch(head: StateHead(metadata: metadata, digest: manifest.digestAfter))
        batch.blob = state ?? Array(1...UInt8(index))
        try store.begin(with: batch)
        store.close()
        let file = try StateFiles.readPiece(store.path, at: 0, byteCountMax: 1 << 20, disk: disk)
        let name = ImageName(index: manifest.last, milliseconds: manifest.lastMilliseconds, id: 1)
        (manifest.image, manifest.partCount) = (name, 1)
        (manifest.imageByteCount, manifest.imageChecksum) = (UInt64(file.count), StateFiles.checksumOf(file))
        _ = try await chain.create(chain.names.part(0, of: name), ObjectHeader(.imagePart)) { file }
        _ = try await chain.create(chain.names.manifest(of: name), manifest) { [] }
        return manifest
    }

    func seal(for successor: String) async throws {
        var seal = end.next(.seal)
        seal.members = MembershipState(clusterID: successor, members: [MembershipRecord(nodeID: 7)])
        try await append(LogObject(seal))
    }

    /// Begins the chain of the cluster that the seal names.
    func succeed() async throws {
        var gap = end.next(.gap)
        (gap.first, gap.last, gap.previousGap, gap.predecessor) = (1, end.first, 0, clusterID)
        clusterID = end.members.clusterID
        try await append(LogObject(gap))
    }

    // MARK: - ObjectStore

    func create(_ name: String, _ content: [UInt8], completion: @escaping Completion<Bool>) {
        completion(.success(objects.updateValue(objects[name] ?? content, forKey: name) == nil))
    }

    func get(_ name: String, byteCountMax: Int, completion: @escaping Completion<[UInt8]?>) {
        completion(willGet(name).map { .failure($0) } ?? .success(objects[name]))
    }

    func list(_ prefix: String, after: String, countMax: Int, completion: @escaping Completion<[String]>) {
        if let names = willList(prefix, countMax) { return completion(.success(names)) }
        completion(
            .success(Array(objects.keys.filter { $0 > after && $0.hasPrefix(prefix) }.sorted().prefix(countMax))))
    }

    func delete(_ name: String, completion: @escaping Completion<Void>) {
        objects[name] = nil
        completion(.success(()))
    }
}
