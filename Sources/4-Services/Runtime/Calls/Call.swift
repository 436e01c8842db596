import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

/// What workflow code asks of its context.
struct Call {
    /// What a replay recognizes a call by.
    struct Label: Hashable {
        let kind: HistoryEventKind
        let name: UTF8Key
        let id: UTF8Key
        let traits: CallTraits
    }

    /// How a replay treats the call when a loop visits its items in another order.
    enum Role {
        /// It names what it is about, so it is found in any order.
        case subject
        /// The code gets no value from it.
        case loose
        /// Its value could reach another item, so no call passes it.
        case barrier
    }

    /// The id of a Swift step, as the history has it. A longer one ends with its hash.
    static let callIDByteCountMax = 200

    let kind: HistoryEventKind
    var name: String
    var id = ""
    var traits: CallTraits = []
    /// Of a timer.
    var durationMilliseconds: Int64 = 0
    /// The timer ends at a time, so its duration depends on when it began.
    var isDated = false
    /// A strict run stalls if the timer has begun with another duration.
    var keepsDuration = false
    /// A strict run makes it only once, unless it has an id.
    var isUnique = false
    /// The names under which earlier code may have recorded this step.
    var formerNames: [String] = []

    init(_ kind: HistoryEventKind, _ name: String, id: String? = nil, isUnique: Bool = false) {
        self.kind = kind
        self.name = name
        self.isUnique = isUnique
        guard let id else { return }
        self.id = Self.stored(id)
        traits = .hasID
    }

    init(_ kind: HistoryEventKind, _ name: String, _ marks: CallMarks) {
        self.init(kind, name)
        id = marks.id
        traits = marks.traits
    }

    init(_ record: HistoryEvent) {
        self.init(record.kind, record.key, record.call)
        durationMilliseconds = record.durationMilliseconds
    }

    static func step(_ name: String, id: String? = nil, formerNames: [String] = [], isReadOnly: Bool = false) -> Call {
        var call = Call(.step, name, id: id, isUnique: true)
        call.formerNames = formerNames
        if isReadOnly { call.traits.formUnion(.isReadOnly) }
        return call
    }

    static func compensation(_ name: String, id: String?, formerNames: [String] = []) -> Call {
        var call = Call(.step, name, id: id)
        call.formerNames = formerNames
        call.traits.insert(.isCompensation)
        return call
    }

    /// Ids come from the data of users, so none is refused.
    static func stored(_ id: String) -> String {
        guard id.utf8.count > callIDByteCountMax || id.hasNUL else { return id }
        let digits = [1, 2].map { (seed: UInt64) in
            var hash = StableHash(seed: seed)
            hash.add(id)
            return String(hash.mixed, radix: 16)
        }
        return
            "\(String(String.UnicodeScalarView(id.unicodeScalars.prefix(40).filter { $0 != "\0" })))…\(digits.joined())"
    }

    var hasID: Bool { traits.contains(.hasID) }
    var isCompensation: Bool { traits.contains(.isCompensation) }

    var label: Label {
        Label(
            kind: kind, name: UTF8Key(name), id: UTF8Key(id),
            traits: traits.intersection([.hasID, .isCompensation, .isShielded]))
    }

    /// Its id, or the workflow that it is for.
    var subject: String? { kind == .child || kind == .childStart ? name : hasID || kind == .sentSignal ? id : nil }

    /// What the calls of one loop have in common. The name of a child is its id, and a saga loops over all its compensations.
    var series: UTF8Key { UTF8Key(isCompensation ? "\0" : kind == .child || kind == .childStart ? "" : name) }

    var role: Role {
        if subject != nil { return .subject }
        return kind == .timer || traits.contains(.isPublished) ? .loose : .barrier
    }

    var title: String { "\(kind) \"\(name)\"" + (hasID || !id.isEmpty ? " with the id \"\(id)\"" : "") }

    /// The engine shortens durations beyond a human life.
    func lastsAsLong(as other: Call) -> Bool {
        if isDated || other.isDated { return true }
        let longest: Int64 = 50 * 365 * 86_400_000
        return min(durationMilliseconds, longest) == min(other.durationMilliseconds, longest)
    }
}

/// A call that has its position in the history.
struct Claim {
    let position: UInt32
    /// The name, as the history has it.
    let key: String
    /// Nil in a run whose calls follow positions.
    var marks: CallMarks?
    /// An earlier execution may have begun this step.
    var mayHaveBegun = false
    /// A replay could not tell this step from another one, unless the cluster knows of it before it begins.
    var needsAnnouncement = false

    /// A comparison with nil would copy them.
    var hasMarks: Bool { if case .some = marks { true } else { false } }
}

/// Ends an execution, in a way that its code cannot catch.
struct Stall: Error {
    let cause: StallCause
    /// Continues the text of the cause.
    let rest: String

    /// A repair reads the position from this text.
    static func divergence(at position: UInt32, _ text: String) -> Stall {
        Stall(cause: .nonDeterminism, rest: " at position \(position): \(text)")
    }
}
