/// Which entry of an array or an object each entry of its edited version comes from.
struct Alignment {
    /// The entries of an array have their indexes as names.
    let old, new: [JSONPart.Member]
    /// For each new entry, the position of the old one. Nil: it is added.
    private(set) var origins: [Int?] = []

    /// Both are arrays, or both are objects.
    init(_ before: JSONPart, _ after: JSONPart) {
        guard before.kind == .array else {
            old = before.members
            new = after.members
            origins = alignByName()
            return
        }
        old = before.elements.enumerated().map { (JSONPart($0.offset), $0.element) }
        new = after.elements.enumerated().map { (JSONPart($0.offset), $0.element) }
        origins = old.count == new.count ? Array(old.indices) : alignByValue()
    }

    /// The positions of the old entries that no new one comes from.
    var removed: [Int] {
        let kept = Set(origins.compactMap { $0 })
        return old.indices.filter { !kept.contains($0) }
    }

    /// The position of the old entry, unless that had another name.
    func namesake(of position: Int) -> Int? {
        origins[position].flatMap { old[$0].name == new[position].name ? $0 : nil }
    }

    /// A new name with the value of a removed one is a rename.
    private func alignByName() -> [Int?] {
        let positions = Dictionary(old.indices.map { (old[$0].name, $0) }) { first, _ in first }
        let names = Set(new.map(\.name))
        var unused = Dictionary(grouping: old.indices.reversed().filter { !names.contains(old[$0].name) }) {
            old[$0].value
        }
        return new.map { positions[$0.name] ?? unused[$0.value]?.popLast() }
    }

    /// Equal items keep their order. The equal end comes first, so that a repeated value does not skip the items before it.
    private func alignByValue() -> [Int?] {
        let endCount = zip(old.reversed(), new.reversed()).prefix { $0.0.value == $0.1.value }.count
        var unused = Dictionary(grouping: old.indices.dropLast(endCount).reversed()) { old[$0].value }
        var found: [Int?] = []
        var next = 0
        for entry in new.dropLast(endCount) {
            var position = unused[entry.value]?.popLast()
            while let passed = position, passed < next { position = unused[entry.value]?.popLast() }
            if let position { next = position + 1 }
            found.append(position)
        }
        for position in old.indices.suffix(endCount) { found.append(position) }
        return found
    }
}
