import RaftoralBase
import RaftoralMessages
import RaftoralRouter
import RaftoralStorage

/// The payload of an entry at which every replica computes checksums of its state. A machine sees only its time.
///
///     0 u8 | id u64 | index after which the runs to compare began u64
package struct VerifyMark {
    /// No protobuf message begins with this byte.
    static let prefix: UInt8 = 0

    var id: UInt64
    /// The runs that began after this entry are wanted.
    var after: LogIndex

    var encoded: [UInt8] {
        var writer = ByteWriter(capacity: 17)
        writer.append(Self.prefix)
        writer.append(fixed: id)
        writer.append(fixed: after.rawValue)
        return writer.bytes
    }
}

extension VerifyMark {
    package init?(_ payload: ArraySlice<UInt8>) {
        guard payload.count == 17, payload.first == Self.prefix else { return nil }
        var reader = ByteReader(Array(payload.dropFirst()))
        guard let id = try? reader.fixed64(), let after = try? reader.fixed64() else { return nil }
        self.init(id: id, after: LogIndex(after))
    }
}

/// Serves `raftoral cluster verify`. A group applies nothing after a `VerifyMark` until it has taken a batch, and the last step of that
/// batch computes the checksums. So all replicas read the state of the same index, whatever else they write.
final class StateVerifier {
    /// Sendable, because the store's thread writes it, and the loop reads it only after the batch has ended.
    private final class Outcome: @unchecked Sendable { var checksums = GetChecksumsResponse() }

    /// Results that a node keeps for `raftoral cluster verify`. So many commands can run at once.
    private static let verificationCountMax = 4

    private(set) var results: [(id: UInt64, checksums: GetChecksumsResponse)] = []

    func register(on router: Router, _ group: LocalGroup) {
        router.serve { (call, request: BeginVerifyRequest) in
            let mark = VerifyMark(id: group.node.random.next(), after: request.afterIndex)
            group.replicate(mark.encoded, nil, byteCountMax: .max) { result in
                switch result {
                case .success: call.respond(BeginVerifyResponse(verifyID: mark.id))
                case .failure(let error): call.fail(error)
                }
            }
        }
        router.serve { [self] (call, request: GetChecksumsRequest) in
            guard group.raft.damage == nil else { return call.fail(.failedPrecondition, group.raft.damageReason) }
            var answer = results.first { $0.id == request.verifyID }?.checksums ?? GetChecksumsResponse()
            answer.nodeID = group.node.id
            call.respond(answer)
        }
    }

    /// Returns what to call when the batch is written.
    func extend(_ batch: inout StateBatch, for mark: VerifyMark, of group: RaftGroup) -> (() -> Void)? {
        // A proposal may be in the log twice.
        guard !results.contains(where: { $0.id == mark.id }) else { return nil }
        let (outcome, compute, index) = (Outcome(), group.machine.checksums(after: mark.after), group.appliedIndex)
        batch.perform { database throws(StorageError) in outcome.checksums = try compute(database) }
        return { [self] in
            outcome.checksums.appliedIndex = index
            results = results.suffix(Self.verificationCountMax - 1) + [(mark.id, outcome.checksums)]
        }
    }
}
