import RaftoralBase

/// The commands of this node that wait to be applied, for one group, in the order in which they came.
///
/// A proposal may be lost on the way to the leader or with it. It is then proposed again under the same origin, and
/// the machine applies an origin at most once.
struct PendingProposals {
    typealias Completion = CallerAnswer.Completion

    /// An object, because each is looked at often, and has much to copy.
    private final class Pending {
        let sequence: UInt64
        var data: [UInt8]
        var proposal: AnyObject?
        let expires: Nanoseconds
        /// 0: not handed to Raft since the leader last changed.
        var proposedAt: Nanoseconds = 0
        /// Nil when it is done: its place stays until it reaches the front.
        var completion: Completion?

        init(
            _ sequence: UInt64, _ data: [UInt8], _ proposal: AnyObject?, expires: Nanoseconds,
            completion: @escaping Completion
        ) {
            self.sequence = sequence
            self.data = data
            self.proposal = proposal
            self.expires = expires
            self.completion = completion
        }
    }

    /// In order of arrival, which is that of their sequences. The first one is not done.
    private var arrivals: Deque<Pending> = []
    private var toPropose: Deque<UInt64> = []
    private(set) var byteCount = 0
    private(set) var count = 0
    /// Raft may have seen the proposals up to this one, so they must never change.
    private var sentSequence: UInt64 = 0

    var hasUnproposed: Bool { !toPropose.isEmpty }

    /// How many sequences after that of the oldest proposal `sequence` is.
    func distance(to sequence: UInt64) -> UInt64 { arrivals.first.map { sequence - $0.sequence } ?? 0 }

    /// Of the newest proposal; 0 when none is left.
    var latestSequence: UInt64 { arrivals.last?.sequence ?? 0 }

    /// Precondition: `sequence` is above all before it.
    mutating func add(
        _ sequence: UInt64, _ data: [UInt8], _ proposal: AnyObject? = nil, expires: Nanoseconds,
        completion: @escaping Completion
    ) {
        arrivals.append(Pending(sequence, data, proposal, expires: expires, completion: completion))
        toPropose.append(sequence)
        byteCount += data.count
        count += 1
    }

    /// Where the sequence stands; nil when it is done.
    private func index(of sequence: UInt64) -> Int? {
        guard let first = arrivals.first, sequence >= first.sequence else { return nil }
        // Where it is when none is left out; other groups take some.
        var end = Int(min(sequence - first.sequence, UInt64(arrivals.count - 1)))
        if arrivals[end].sequence > sequence {
            var start = 0
            while start < end {
                let middle = (start + end) / 2
                if arrivals[middle].sequence < sequence { start = middle + 1 } else { end = middle }
            }
        }
        return arrivals[end].sequence == sequence && arrivals[end].completion != nil ? end : nil
    }

    /// The next proposals to hand to Raft, up to about `byteCountMax` bytes of data.
    /// - Parameter stamp: the leader's time. It is written here, where the data has no second owner and need not be copied.
    mutating func nextBatch(byteCountMax: UInt64, now: Nanoseconds, stamp: EntryTime? = nil) -> [(
        sequence: UInt64, data: [UInt8]
    )] {
        var batch: [(sequence: UInt64, data: [UInt8])] = []
        batch.reserveCapacity(min(toPropose.count, 1_024))
        var taken: UInt64 = 0
        while let sequence = toPropose.first {
            guard let index = index(of: sequence) else {
                toPropose.removeFirst()
                continue
            }
            let pending = arrivals[index]
            taken += UInt64(pending.data.count)
            guard batch.isEmpty || taken <= byteCountMax else { break }
            toPropose.removeFirst()
            sentSequence = max(sentSequence, sequence)
            pending.proposedAt = max(now, 1)
            if let stamp {
                byteCount -= pending.data.count
                ProposalEnvelope.stamp(&pending.data, stamp)
                byteCount += pending.data.count
            }
            batch.append((sequence, pending.data))
        }
        return batch
    }

    /// Lets `amend` replace the payloads of the proposals that were in no batch yet, the newest first.
    mutating func amendUnsent(_ amend: (_ proposal: AnyObject, _ byteCount: Int) -> [UInt8]?) {
        for place in arrivals.indices.reversed() {
            let pending = arrivals[place]
            guard pending.sequence > sentSequence else { return }
            guard let proposal = pending.proposal, let payload = amend(proposal, pending.data.count) else { continue }
            byteCount += ProposalEnvelope.byteCount + payload.count - pending.data.count
            pending.data.replaceSubrange(ProposalEnvelope.byteCount..., with: payload)
        }
    }

    /// Raft did not take them: they come first next time.
    mutating func release(_ batch: [(sequence: UInt64, data: [UInt8])]) {
        for (sequence, _) in batch.reversed() {
            if let index = index(of: sequence) { arrivals[index].proposedAt = 0 }
            toPropose.prepend(sequence)
        }
    }

    /// All of them may have been lost: the leader changed, or the way to it broke.
    mutating func proposeAllAgain() {
        toPropose.removeAll(keepingCapacity: true)
        for index in arrivals.indices where arrivals[index].completion != nil {
            arrivals[index].proposedAt = 0
            toPropose.append(arrivals[index].sequence)
        }
    }

    /// Proposes again what nothing was heard of since `before`. Looks at `countMax` of the oldest only.
    mutating func proposeAgain(proposedBefore before: Nanoseconds, countMax: Int) {
        for index in arrivals.indices.prefix(countMax) where arrivals[index].completion != nil {
            guard arrivals[index].proposedAt != 0, arrivals[index].proposedAt < before else { continue }
            reached("a proposal without an answer is proposed again")
            arrivals[index].proposedAt = 0
            toPropose.append(arrivals[index].sequence)
        }
    }

    func proposal(_ sequence: UInt64) -> AnyObject? { index(of: sequence).flatMap { arrivals[$0].proposal } }

    mutating func complete(_ sequence: UInt64) -> Completion? {
        guard let index = index(of: sequence) else { return nil }
        let pending = arrivals[index]
        byteCount -= pending.data.count
        count -= 1
        (pending.data, pending.proposal) = ([], nil)
        defer { dropFinished() }
        return pending.completion.take()
    }

    /// Takes out what has expired. All proposals get the same time, so that the oldest expire first.
    mutating func expire(now: Nanoseconds) -> [Completion] {
        var expired: [Completion] = []
        while let first = arrivals.first, first.expires <= now, let completion = complete(first.sequence) {
            reached("a proposal expires")
            expired.append(completion)
        }
        return expired
    }

    mutating func removeAll() -> [Completion] {
        let all = arrivals.compactMap(\.completion)
        self = PendingProposals()
        return all
    }

    private mutating func dropFinished() {
        while let first = arrivals.first, first.completion == nil { arrivals.removeFirst() }
        // While there is no leader nobody takes them from here.
        while let first = toPropose.first, index(of: first) == nil { toPropose.removeFirst() }
    }
}
