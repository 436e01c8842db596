import RaftoralBase
import RaftoralEngineMessages

// Signals in a row for one run travel as the *followers* of the first one. One entry takes them in order, each under its own key,
// and stops at the first that has to wait. Other messages travel alone, because the next one may depend on their answer.
extension OutboxPart {
    /// Signals for one workflow in another group that travel together.
    static let batchedSignalCountMax = 256
    /// The size of these signals. A larger one travels alone.
    static let batchedSignalByteCountMax = 256 << 10

    /// As `sendable`, with followers.
    package func batches(_ rules: Rules) -> [RemoteMessage] {
        let firsts = sendable
        guard rules.ordersMessagesOfRuns, firsts.count < remote.count else { return firsts }
        let lines = Dictionary(grouping: remote, by: \.key.receiverHash)
        return firsts.map { first in
            var (batch, byteCount) = (first, first.message.byteCount)
            for next in lines[first.key.receiverHash]?.prefix(Self.batchedSignalCountMax).dropFirst() ?? [] {
                byteCount += next.message.byteCount
                guard next.mayFollow(first), byteCount <= Self.batchedSignalByteCountMax else { break }
                batch.followers.append(next.encoded())
            }
            return batch
        }
    }
}

extension RemoteMessage {
    /// The entry reads only the runs that its first message names.
    fileprivate func mayFollow(_ first: RemoteMessage) -> Bool {
        guard case .signal(let own)? = message.content, case .signal(let other)? = first.message.content else {
            return false
        }
        return own.execution == other.execution && key.receiverHash == first.key.receiverHash
    }

    /// The followers up to the first one that is not valid.
    var decodedFollowers: [RemoteMessage] {
        let decoded = followers.prefix(OutboxPart.batchedSignalCountMax).map { try? RemoteMessage(decoding: $0) }
        return decoded.prefix { $0?.mayFollow(self) == true }.compactMap { $0 }
    }
}

extension MessageAnswer {
    var withFollowers: [MessageAnswer] { [self] + followers.compactMap { try? MessageAnswer(decoding: $0) } }
}
