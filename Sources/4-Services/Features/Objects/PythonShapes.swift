/// The table in which Python's SDK notes the types of a value's parts (`shapes.py`). A correction keeps the table, and adds a shape
/// for each container that it changes. Python reads a part with the shape `plain` by its type hint.
struct PythonShapes {
    static let plain = 0
    private static let sequences: Set = ["list", "tuple", "set", "frozenset", "deque"]
    private static let mappings: Set = ["dict", "OrderedDict", "Counter", "defaultdict"]
    /// Their text says all about them, unless the shape has a detail such as a time zone.
    private static let scalars: Set = ["Decimal", "UUID", "date", "datetime", "time", "timedelta", "Path", "custom"]

    private(set) var table: [JSONPart]
    /// The indexes of the added shapes.
    private var added: [JSONPart: Int] = [:]

    init(_ noted: JSONPart?) { table = noted?.elements ?? [] }

    /// The kind of a shape, and then its details.
    private func parts(of index: Int) -> [JSONPart] { table.indices.contains(index) ? table[index].elements : [] }

    /// Removes what only describes the former value of a part.
    func unwrapped(_ index: Int) -> Int {
        var inner = index
        for wrapper in ["normalized", "inexact"] {
            let shape = parts(of: inner)
            if shape.count > 1, shape[0].text == wrapper { inner = shape[1].integer ?? Self.plain }
        }
        return inner
    }

    /// The shape of what a serializer has dumped. Nil for another shape.
    func dumped(by index: Int) -> Int? {
        let shape = parts(of: index)
        return shape.count > 2 && shape[0].text == "serialized" ? shape[2].integer : nil
    }

    mutating func serialized(as index: Int, dumping inner: Int) -> Int {
        var shape = parts(of: index)
        shape[2] = JSONPart(inner)
        return add(shape)
    }

    /// Whether the shape also fits another value of the same kind of JSON.
    func fitsOtherValues(_ index: Int) -> Bool {
        let shape = parts(of: index)
        return shape.count == 1 && Self.scalars.contains(shape[0].text ?? "")
    }

    func hasZone(_ index: Int) -> Bool {
        let shape = parts(of: index)
        return shape.count > 1 && ["datetime", "time"].contains(shape[0].text)
    }

    /// Nil unless the shape is that of a record.
    func className(of index: Int) -> String? {
        let shape = parts(of: index)
        guard shape.count > 1, shape[0].text == "record", let name = parts(of: shape[1].integer ?? -1).dropFirst().first
        else { return nil }
        return name.text?.split { $0 == ":" || $0 == "." }.last.map(String.init)
    }

    /// The shapes of the entries of a container.
    func entries(of index: Int, count: Int) -> [Int] {
        let shape = parts(of: index)
        return Self.spread(Self.placeOfEntries(in: shape).map { shape[$0] }, count: count)
    }

    /// The shape of the container with other entries. It is `plain` for a kind that cannot have others.
    mutating func container(as index: Int, entries: [Int], _ alignment: Alignment) -> Int {
        var shape = parts(of: index)
        guard let place = Self.placeOfEntries(in: shape) else { return fitsOtherValues(index) ? index : Self.plain }
        shape[place] = Self.folded(entries)
        let namesakes = alignment.new.indices.map(alignment.namesake)
        if Self.mappings.contains(shape[0].text ?? "") {
            let keys = Self.spread(shape[2], count: alignment.old.count)
            shape[2] = Self.folded(namesakes.map { $0.map { keys[$0] } ?? Self.plain })
        } else if shape[0].text == "record" {
            let wereUnset = Set(shape[3].elements.compactMap(\.integer))
            let unset = namesakes.indices.filter { position in
                guard let origin = namesakes[position], wereUnset.contains(origin) else { return false }
                return alignment.old[origin].value == alignment.new[position].value
            }
            shape[3] = JSONPart(elements: unset.map { JSONPart($0) })
            // The names of the fields, if the data has their aliases.
            let names = Array(shape[4...])
            if !names.isEmpty, names.count == alignment.old.count {
                shape.removeLast(names.count)
                for (origin, entry) in zip(namesakes, alignment.new) {
                    shape.append(origin.map { names[$0] } ?? entry.name)
                }
            }
        }
        return add(shape)
    }

    private static func placeOfEntries(in shape: [JSONPart]) -> Int? {
        let kind = shape.first?.text ?? ""
        if kind == "record" { return shape.count > 3 ? 2 : nil }
        return sequences.contains(kind) && shape.count > 1 || mappings.contains(kind) && shape.count > 2 ? 1 : nil
    }

    private mutating func add(_ shape: [JSONPart]) -> Int {
        let written = JSONPart(elements: shape)
        if let known = added[written] { return known }
        added[written] = table.count
        table.append(written)
        return table.count - 1
    }

    /// A list has only one shape if all are equal.
    private static func folded(_ shapes: [Int]) -> JSONPart {
        JSONPart(elements: shapes.prefix(Set(shapes).count == 1 ? 1 : shapes.count).map { JSONPart($0) })
    }

    private static func spread(_ list: JSONPart?, count: Int) -> [Int] {
        let shapes: [Int] = list?.elements.map { $0.integer ?? plain } ?? []
        return shapes.count == count ? shapes : Array(repeating: shapes.count == 1 ? shapes[0] : plain, count: count)
    }
}
