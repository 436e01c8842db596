import RaftoralBase
import RaftoralCoreMessages
import RaftoralProtobuf

/// What the history says of a call besides its name. Stored: the bits must not change.
package struct CallTraits: OptionSet, Hashable, Sendable {
    package let rawValue: UInt32

    package init(rawValue: UInt32) { self.rawValue = rawValue }

    // Other modules do not specialize the default implementations of `OptionSet`, and each step calls these.
    package init(arrayLiteral traits: Self...) { rawValue = traits.reduce(0) { $0 | $1.rawValue } }
    package func contains(_ other: Self) -> Bool { rawValue & other.rawValue == other.rawValue }
    package func union(_ other: Self) -> Self { Self(rawValue: rawValue | other.rawValue) }
    package mutating func formUnion(_ other: Self) { self = union(other) }

    /// The code has given the call an id, which may be empty.
    package static var hasID: Self { Self(rawValue: 1 << 0) }
    package static var isCompensation: Self { Self(rawValue: 1 << 1) }
    /// The run began as a strict one.
    package static var isStrict: Self { Self(rawValue: 1 << 2) }
    /// A task of the run had awaited something outside of it, so the order of the calls may be one of chance.
    package static var followsActor: Self { Self(rawValue: 1 << 3) }
    /// The code does not read the recorded value.
    package static var isPublished: Self { Self(rawValue: 1 << 4) }
    /// The step has a single attempt, which no repair repeats without consent.
    package static var runsOnce: Self { Self(rawValue: 1 << 5) }
    /// The cancellation of its task has ended the step.
    package static var wasCancelled: Self { Self(rawValue: 1 << 6) }
    /// The code had visited its subjects in another order than an earlier execution.
    package static var isReordered: Self { Self(rawValue: 1 << 7) }
    /// The wait for an update has a validator.
    package static var hasValidator: Self { Self(rawValue: 1 << 8) }
    /// The step leaves nothing in effect.
    package static var isReadOnly: Self { Self(rawValue: 1 << 14) }
}

extension CallMarks {
    /// Returns nil unless `text` has made the text.
    package init?(text: some StringProtocol, id: String) {
        let parts = text.utf8.split(separator: UInt8(ascii: "-"))
        self.init(numbers: parts.compactMap { UInt64(String(decoding: $0, as: UTF8.self)) }, id: id)
    }

    package init?(numbers: [UInt64], id: String) {
        guard numbers.count == 3 else { return nil }
        self.init(
            id: id, anchor: UInt32(clamping: numbers[0]), traitBits: UInt32(clamping: numbers[1]),
            keyNumber: numbers[2])
    }

    package var traits: CallTraits {
        get { CallTraits(rawValue: traitBits) }
        set { traitBits = newValue.rawValue }
    }

    package var isEmpty: Bool { anchor == 0 && traitBits == 0 && keyNumber == 0 && id.isEmpty }

    /// All but the id.
    package var text: String {
        guard !isEmpty else { return "" }
        // Each step needs this text, and a string interpolation is slower. The writer prepends.
        let bytes = FieldWriter.encode { text in
            text.write(digitsOf: keyNumber)
            text.write(literal: "-")
            text.write(digitsOf: UInt64(traitBits))
            text.write(literal: "-")
            text.write(digitsOf: UInt64(anchor))
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}

/// A step without an outcome that the cluster knows: its owner has announced it, it has paused, or it has asked for a slot.
package struct OpenStep: Equatable, Sendable {
    package let name: String
    package let call: CallMarks
    /// The entry by which the cluster has learned of it.
    package let index: LogIndex
    package var announcement: UInt32 = 0
    /// The last attempt that may have begun; 0: none.
    package var attempt: UInt32 = 0
    /// Its last request to a step queue.
    package var slot: StepSlot?
    /// Its last failed attempt since its last pause. Only a run that stores its attempts has one.
    package var failure: AttemptFailure?

    /// The cluster keeps the time until the next attempt.
    package var isDelayed: Bool { failure?.dueMilliseconds ?? 0 > 0 }

    package init(name: String, call: CallMarks, index: LogIndex) {
        self.name = name
        self.call = call
        self.index = index
    }
}
