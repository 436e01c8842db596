import RaftoralBase

/// An id as the rules of an entry compare it: by its bytes, or at earlier levels by Unicode equivalence.
enum IDKey: Hashable {
    case bytes(UTF8Key)
    case text(String)
}

extension Rules {
    /// For the id of an activity or a timer.
    func key(_ id: String) -> IDKey { comparesBytes ? .bytes(UTF8Key(id)) : .text(id) }

    /// For the id of an update, or of a message about one, in the places that `separatesEquivalentUpdates` names.
    func key(ofUpdate id: String) -> IDKey { separatesEquivalentUpdates ? .bytes(UTF8Key(id)) : .text(id) }
}
