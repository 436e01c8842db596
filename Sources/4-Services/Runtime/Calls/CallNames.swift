import RaftoralBase
import RaftoralModel

/// The names and ids that one execution has used. It refuses ambiguous calls, and gives new steps their keys.
struct CallNames {
    private struct Use {
        var hasIDs: Bool
        var isCalled = false
        /// No lower one is free.
        var occurrence: UInt32 = 0
    }

    /// A number that is a hash already.
    private struct Hash: NumericIdentifier { let rawValue: UInt64 }

    /// By the hash of the kind and the name.
    private var uses = [Hash: Use](minimumCapacity: 12)
    private var calledIDs: Set<Call.Label> = []
    private var keyNumbers = Set<Hash>(minimumCapacity: 12)

    mutating func add(recorded call: Call, keyNumber: UInt64) {
        if keyNumber != 0 { keyNumbers.insert(Hash(rawValue: keyNumber)) }
        if call.kind == .step || call.kind == .activity { uses[Self.hash(of: call)] = Use(hasIDs: call.hasID) }
    }

    mutating func add(_ call: Call, isStrict: Bool) throws(Stall) {
        guard call.isUnique else { return }
        func refusal(_ text: String) -> Stall { Stall(cause: .ambiguousCall, rest: ": the \(call.title) \(text)") }
        func note(_ use: inout Use) throws(Stall) {
            guard use.hasIDs == call.hasID || call.kind == .sideEffect else {
                throw refusal(
                    "has the name of an earlier one \(use.hasIDs ? "with" : "without") an id. Give an id to all calls of a "
                        + "name or to none, and guard such a change with a patch")
            }
            if call.hasID { return }
            if use.isCalled, isStrict {
                throw refusal("is called a second time. In a strict workflow, give each call an id: `id: payee.id`")
            }
            use.isCalled = true
        }
        try note(&uses[Self.hash(of: call), default: Use(hasIDs: call.hasID)])
        if call.hasID, !calledIDs.insert(call.label).inserted {
            throw refusal("is called a second time. Give each call an id of its own")
        }
    }

    /// The lowest occurrence that no other step has. So a step that was running at a crash gets the same one again.
    mutating func takeKeyNumber(for call: Call) -> UInt64 {
        let id = call.hasID ? call.id : nil
        let first = StepKeys.number(name: call.name, id: id, occurrence: 0)
        if keyNumbers.insert(Hash(rawValue: first)).inserted { return first }
        var occurrence = id == nil ? uses[Self.hash(of: call)]?.occurrence ?? 0 : 0
        while true {
            occurrence += 1
            let number = StepKeys.number(name: call.name, id: id, occurrence: occurrence)
            guard keyNumbers.insert(Hash(rawValue: number)).inserted else { continue }
            if id == nil { uses[Self.hash(of: call), default: Use(hasIDs: false)].occurrence = occurrence }
            return number
        }
    }

    private static func hash(of call: Call) -> Hash {
        var hash = StableHash()
        hash.add(call.name)
        hash.add(UInt64(call.kind.rawValue) + (call.isCompensation ? 512 : 256))
        return Hash(rawValue: hash.value)
    }
}
