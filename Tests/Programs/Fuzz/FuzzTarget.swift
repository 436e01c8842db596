import Glibc
import RaftoralBase
import RaftoralRaft
import RaftoralEngine
import RaftoralMigrations

@testable import RaftoralCluster
@testable import RaftoralProtobuf
@testable import RaftoralStorage
@testable import RaftoralMessages
@testable import RaftoralTransport
@testable import RaftoralWorkflows

/// What libFuzzer calls. RAFTORAL_FUZZ_TARGET names what gets the bytes; a mistake shows as a trap or a report of the
/// address sanitizer.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzzOneInput(_ start: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    let bytes = UnsafeRawBufferPointer(start: start, count: count)
    if !FuzzTokens.send(bytes) { FuzzTarget.chosen.run(bytes) }
    return 0
}

enum FuzzTarget: String, CaseIterable {
    case http2, grpc, gzip, messages, requests, peers, snapshots, log, archive, filters, schedules, http1, json
    case s3, profiles, jwt, histories, rows

    static let chosen: FuzzTarget = {
        let name = getenv("RAFTORAL_FUZZ_TARGET").map { String(cString: $0) } ?? ""
        guard let target = FuzzTarget(rawValue: name) else {
            let names = (allCases.map(\.rawValue) + FuzzTokens.names).joined(separator: ", ")
            print("RAFTORAL_FUZZ_TARGET is one of \(names)")
            exit(2)
        }
        return target
    }()

    func run(_ bytes: UnsafeRawBufferPointer) {
        switch self {
        case .http2: FuzzConnection.serve(bytes)
        case .s3: FuzzObjectStores.readAnswer(bytes)
        case .profiles: FuzzObjectStores.readProfiles(bytes)
        case .jwt: FuzzJWT.read(bytes)
        case .histories: FuzzHistories.read(bytes)
        case .rows: packRow(Array(bytes))
        case .grpc: readMessages(bytes)
        case .gzip: FuzzConnection.serveCompressed(bytes)
        case .messages: decodeMessages(bytes)
        case .requests: checkRequest(bytes)
        case .peers: stepPeerMessage(bytes)
        case .snapshots: if bytes.first == 0 { restoreSnapshot(bytes) } else { assembleSnapshots(bytes) }
        case .log: decodeLog(bytes)
        case .archive: FuzzArchive.read(bytes)
        case .filters: FuzzFilters.search(bytes)
        case .schedules: FuzzSchedules.read(bytes)
        case .http1: FuzzConnection.serveHTTP1(bytes)
        case .json: FuzzJSON.transcode(bytes)
        }
    }
}

/// Takes the bytes as a packed row that is its own source, as event deltas, and as a plain history.
private func packRow(_ bytes: [UInt8]) {
    _ = try? PackedRow.unpack([0] + bytes) { _ in [0] + bytes }
    _ = RowCompressor.withScratch(200) { plain in bytes.withUnsafeBytes { EventDeltas.decode($0, into: plain) } }
    let plain = [0x0A] + bytes
    precondition(LargePayload.all(in: plain).allSatisfy { $0.range.upperBound <= plain.count })
    precondition(PackedRow.ownBytes(of: PackedRow.pack(plain, as: .events)) == plain)
}

/// The data of one stream, cut into chunks by its first byte.
private func readMessages(_ bytes: UnsafeRawBufferPointer) {
    guard let first = bytes.first else { return }
    let size = Int(first) + 1
    var reader = MessageReader(messageByteCountMax: 1 << 16)
    reader.acceptsGzip = first & 1 == 1
    var rest = UnsafeRawBufferPointer(rebasing: bytes[1...])
    while !rest.isEmpty {
        var chunk = UnsafeRawBufferPointer(rebasing: rest[..<min(size, rest.count)])
        rest = UnsafeRawBufferPointer(rebasing: rest[chunk.count...])
        reading: while true {
            switch reader.next(&chunk) {
            case .needMore, .failed: break reading
            case .inChunk(let message): precondition(message.count <= 1 << 16)
            case .assembled(let message): precondition(message.count <= 1 << 16)
            case .compressed:
                reader.withCompressedMessage { precondition($0.count <= 1 << 16) }
                reader.dropCompressedMessage()
            }
        }
        precondition(reader.bufferedByteCount <= 5 + 1 << 16)
    }
}

/// What is decoded and encoded again decodes to the same.
private func check<Value: WireMessage>(_ type: Value.Type, _ bytes: UnsafeRawBufferPointer) {
    guard let value = try? Value(decoding: bytes) else { return }
    let again = try? Value(decoding: value.encoded())
    // A message with a NaN equals nothing, not even a second decoding of the same bytes.
    let hasNaN = (try? Value(decoding: bytes)) != value
    let isSame = hasNaN ? again?.encoded() == value.encoded() : again == value
    precondition(isSame, "\(type) changes when it is encoded again")
}

private func decodeMessages(_ bytes: UnsafeRawBufferPointer) {
    for type in AllMessages.types { check(type, bytes) }
}

private let requestChecks: [RequestCheck] = PublicCall.all.compactMap { $0.check }

/// A request of Temporal's API, for the call that its first byte chooses.
private func checkRequest(_ bytes: UnsafeRawBufferPointer) {
    guard let first = bytes.first else { return }
    let request = UnsafeRawBufferPointer(rebasing: bytes[1...])
    guard let refusal = requestChecks[Int(first) % requestChecks.count].refusal(of: request) else { return }
    precondition(refusal.reason.utf8.count <= GRPCStatus.messageByteCountMax, "the reason is not cut")
}

private func stepPeerMessage(_ bytes: UnsafeRawBufferPointer) {
    guard let received = try? PeerMessage(decoding: bytes) else { return }
    var configuration = RaftConfiguration(id: 1, random: SeededRandom(seed: 1))
    configuration.applied = 2
    let storage = MemoryStorage()
    let confState = ConfState(voters: [1, 2, 3])
    guard
        (try? storage.applySnapshot(Snapshot(metadata: SnapshotMetadata(index: 2, term: 1, confState: confState))))
            != nil,
        let node = try? RawNode(configuration, storage: storage)
    else { return }
    for role in 0..<2 {
        if role == 1 { try? node.campaign() }
        var message = received.message
        message.to = 1
        try? node.stepFromPeer(message)
        for _ in 0..<8 where node.hasReady {
            let ready = node.ready()
            if let state = ready.hardState { storage.setHardState(state) }
            if let snapshot = ready.snapshot {
                try? storage.applySnapshot(snapshot)
            } else {
                storage.append(ready.entries)
            }
            for entry in ready.committedEntries where entry.kind != .normal {
                if let change = try? ConfChange(decoding: entry.data) { _ = node.applyConfChange(change) }
            }
            node.advance()
        }
    }
}

/// Parts of snapshots in the order that the bytes say, five of them for each.
private func assembleSnapshots(_ bytes: UnsafeRawBufferPointer) {
    let budget = SnapshotBudget(byteCountMax: 1 << 10, snapshotCountMax: 40)
    var assembler: SnapshotAssembler? = SnapshotAssembler(budget: budget)
    for start in stride(from: 0, to: bytes.count - 4, by: 5) {
        let metadata = SnapshotMetadata(
            index: LogIndex(UInt64(bytes[start + 1] >> 4)), term: 1, confState: ConfState(voters: [1]))
        var message = Message(kind: .snapshot, to: 1, from: 2, term: 1)
        message.snapshot = Snapshot(metadata: metadata, data: [UInt8](repeating: 7, count: 4 * Int(bytes[start + 4])))
        let part = PeerMessage(
            group: GroupID(UInt64(bytes[start] & 3)), message: message, snapshotPart: UInt32(bytes[start + 2] & 7),
            snapshotPartCount: UInt32(bytes[start + 3] & 7))
        if let whole = assembler?.add(part), part.snapshotPartCount > 1 {
            precondition((whole.snapshot?.data.count ?? 0) <= 1 << 10)
        }
        precondition(budget.usedByteCount <= 40 << 10)
    }
    assembler = nil
    precondition(budget.usedByteCount == 0, "what was begun is given back")
}

/// What was put together as the state of a group.
private func restoreSnapshot(_ bytes: UnsafeRawBufferPointer) {
    func restored() throws -> ExecutionMachine {
        let engine = ExecutionMachine(group: 1)
        try LegacyState(nil, in: engine).restore(snapshotFile: Array(bytes.dropFirst()), in: engine)
        return engine
    }
    guard let engine = try? restored() else { return }
    precondition((try? restored())?.hasSameState(as: engine) == true, "the same snapshot gives the same state")
}

/// The bytes as the one record of a batch, with length and checksum put right, which the fuzzer would never guess.
private func decodeLog(_ bytes: UnsafeRawBufferPointer) {
    if bytes.count >= LogFormat.batchHeaderByteCount { _ = BatchHeader(bytes) }
    guard bytes.count >= LogFormat.recordHeaderByteCount else { return }
    let header = BatchHeader(sequence: 7, kind: .normal, bodyByteCount: bytes.count, recordCount: 1, blankPartCount: 0)
    var batch = [UInt8](repeating: 0, count: LogFormat.batchHeaderByteCount) + bytes
    batch.withUnsafeMutableBytes { batch in
        let record = UnsafeMutableRawBufferPointer(rebasing: batch[LogFormat.batchHeaderByteCount...])
        record.store(UInt32(record.count), at: 4)
        let checksum = crc32c(UnsafeRawBufferPointer(rebasing: record[4...]), continuing: crc32c(of: header.sequence))
        record.store(checksum, at: 0)
        var records: [LocatedRecord] = []
        _ = header.decodeBody(UnsafeRawBufferPointer(batch), at: 0, &records)
    }
}
