import RaftoralBase
import RaftoralRaft
import RaftoralMessages

/// Draws field values from a seed.
struct RandomValues {
    enum Fill: CaseIterable {
        /// Every field has its default.
        case nothing
        /// No field has its default.
        case everything
        /// Each field tosses a coin.
        case something
    }

    var random: SeededRandom
    let fill: Fill

    init(seed: UInt64, fill: Fill) {
        random = SeededRandom(seed: seed)
        self.fill = fill
    }

    mutating func isSet() -> Bool {
        switch fill {
        case .nothing: false
        case .everything: true
        case .something: Bool.random(using: &random)
        }
    }

    mutating func flag() -> Bool { isSet() }

    mutating func number<Number: FixedWidthInteger>() -> Number {
        guard isSet() else { return 0 }
        // Every length of varint is as likely as the others; never 0.
        let bitCount = Int.random(in: 1...Number.bitWidth, using: &random)
        return Number(truncatingIfNeeded: random.next() >> UInt64(64 - bitCount)) | 1
    }

    mutating func identifier<ID: NumericIdentifier>() -> ID { ID(rawValue: number() & CodecLimits.identifierMax) }

    mutating func identifiers<ID: NumericIdentifier>() -> [ID] { list { $0.identifier() } }

    mutating func bytes() -> [UInt8] {
        guard isSet() else { return [] }
        let count = Int.random(in: 1...(Bool.random(using: &random) ? 40 : 400), using: &random)
        return (0..<count).map { _ in UInt8.random(in: 0...255, using: &random) }
    }

    private static let characters: [Character] = Array("abcxyz0189 -_/.\n\t\u{1}äßø€漢字🚀\u{7F}\u{FFFD}")

    mutating func text() -> String {
        guard isSet() else { return "" }
        let count = Int.random(in: 1...(Bool.random(using: &random) ? 12 : 200), using: &random)
        return String((0..<count).map { _ in Self.characters.randomElement(using: &random) ?? "x" })
    }

    /// `cases` must begin with the default.
    mutating func code<Code>(_ cases: [Code]) -> Code {
        isSet() ? cases[Int.random(in: min(1, cases.count - 1)..<cases.count, using: &random)] : cases[0]
    }

    mutating func optional<Value>(_ make: (inout RandomValues) -> Value) -> Value? { isSet() ? make(&self) : nil }

    mutating func list<Element>(_ make: (inout RandomValues) -> Element) -> [Element] {
        guard isSet() else { return [] }
        return (0..<Int.random(in: 1...20, using: &random)).map { _ in make(&self) }
    }

    mutating func pick(_ count: Int) -> Int { Int.random(in: 0..<count, using: &random) }
}

// MARK: - Messages of Raft

extension RandomValues {
    mutating func entry() -> Entry {
        Entry(
            term: identifier(), index: identifier(), kind: code([.normal, .confChange, .confChangeV2]),
            data: bytes())
    }

    mutating func snapshot() -> Snapshot {
        var confState = ConfState()
        confState.voters = identifiers()
        confState.learners = identifiers()
        confState.votersOutgoing = identifiers()
        confState.learnersNext = identifiers()
        confState.autoLeave = flag()
        return Snapshot(
            metadata: SnapshotMetadata(index: identifier(), term: identifier(), confState: confState),
            data: bytes())
    }

    mutating func peerMessage() -> PeerMessage {
        var message = Message(kind: code((0...23).compactMap { MessageKind(rawValue: $0) }))
        message.to = identifier()
        message.from = identifier()
        message.term = identifier()
        message.logTerm = identifier()
        message.index = identifier()
        message.entries = list { $0.entry() }
        message.commit = identifier()
        message.vote = identifier()
        message.snapshot = optional { $0.snapshot() }
        message.reject = flag()
        message.rejectHint = identifier()
        message.context = bytes()
        return PeerMessage(
            group: identifier(), message: message, snapshotPart: number(), snapshotPartCount: number())
    }
}
