import RaftoralBase

/// Compares the JSON of a state with an operator's version of it, and carries the notes over that restore what JSON lacks
/// (docs/internals/formats.md). A part keeps its type while it keeps its kind of JSON. A new part has none.
struct StateEdit {
    struct Change: Equatable, Sendable {
        /// The values are shortened JSON, and empty for a part that does not exist.
        let path, before, after: String
    }

    /// An entry of `forms` or `dates`.
    private struct Note {
        /// What remains of its path.
        var steps: ArraySlice<JSONPart>
        /// The kind and the details of a form. Empty for a date.
        let form: [JSONPart]
    }

    private struct Path {
        var text = "state"
        var steps: [JSONPart] = []

        func adding(_ step: JSONPart) -> Path {
            let name = step.text ?? ""
            let isWord =
                !name.isEmpty && name.utf8.count <= 80 && name.allSatisfy { $0.isLetter || $0.isNumber || $0 == "_" }
            return Path(text: text + (isWord ? ".\(name)" : "[\(step.shown)]"), steps: steps + [step])
        }
    }

    /// Changes, and warnings, in the preview of a correction.
    private static let previewedChangeCountMax = 100
    /// What the notes of a corrected state may take while they are carried over.
    private static let carriedNoteByteCountMax = 8 << 20

    private(set) var changes: [Change] = []
    private(set) var changeCount = 0
    private(set) var warnings: [String] = []
    /// The new state.
    private(set) var data: [UInt8] = []
    /// Empty: it has none.
    private(set) var notes: [UInt8] = []

    private var shapes = PythonShapes(nil)
    /// Python's classes that share a union.
    private var rivals: Set<String> = []
    private var forms: [JSONPart] = []
    private var dates: [JSONPart] = []
    private var noteByteCount = 0
    private var hasUntypedParts = false

    /// - Parameter notes: of `stored`. Empty: it has none.
    init(from stored: [UInt8], notes: [UInt8], to edited: [UInt8]) throws(JSONFailure) {
        let new = try JSONPart(parsing: edited)
        guard let old = try? JSONPart(parsing: stored),
            let noted = notes.isEmpty ? JSONPart(members: []) : try? JSONPart(parsing: notes)
        else { throw JSONFailure("the stored state is malformed, so it can only be deleted") }
        shapes = PythonShapes(noted["shapes"])
        rivals = Set(noted["rivals"]?.elements.compactMap(\.text) ?? [])
        var paths: [Note] = noted["dates"]?.elements.map { Note(steps: $0.elements[...], form: []) } ?? []
        for form in noted["forms"]?.elements.map(\.elements) ?? [] where form.count > 1 {
            paths.append(Note(steps: form[0].elements[...], form: Array(form[1...])))
        }
        let root = try compare(old, new, at: Path(), paths, shape: noted["root"]?.integer ?? PythonShapes.plain)
        data = Array(new.bytes)
        if hasUntypedParts, !paths.isEmpty || !shapes.table.isEmpty {
            warnings.append(
                "New parts are plain JSON. They become a Date, a Decimal or a set only if a type hint or a schema converts them."
            )
        }
        guard !notes.isEmpty else { return }
        let replaced: [String: JSONPart] = [
            "shapes": JSONPart(elements: shapes.table), "root": JSONPart(root), "forms": JSONPart(elements: forms),
            "dates": JSONPart(elements: dates),
        ]
        // `accepted` is a copy of the former value.
        let kept = noted.members.filter { $0.name.text != "accepted" }
        self.notes = Array(JSONPart(members: kept.map { ($0.name, replaced[$0.name.text ?? ""] ?? $0.value) }).bytes)
    }

    /// Returns Python's shape of the new part.
    private mutating func compare(_ old: JSONPart, _ new: JSONPart, at path: Path, _ notes: [Note], shape: Int)
        throws(JSONFailure) -> Int
    {
        guard old != new else {
            for note in notes { try keep(note, at: path) }
            return shape
        }
        let outer = shapes.unwrapped(shape)
        let dumped = shapes.dumped(by: outer)
        var inner = dumped ?? outer
        if old.kind == new.kind, [.array, .object].contains(new.kind) {
            inner = try compare(Alignment(old, new), of: old, new, at: path, notes, shape: inner)
        } else {
            report(path, old, new)
            if shapes.hasZone(inner) { warn("\(path.text) keeps its offset, and loses the name of its time zone.") }
            if old.kind != new.kind { noteAdded(new) }
            if old.kind != new.kind || !shapes.fitsOtherValues(inner) { inner = PythonShapes.plain }
        }
        for note in notes where note.steps.isEmpty {
            let kind = note.form.last?.text ?? "Date"
            // These forms stand for one value each.
            guard old.kind == new.kind, !["undefined", "-0", "number"].contains(kind) else {
                warn("\(path.text) becomes plain JSON. It was stored as \(shortened(kind)).")
                continue
            }
            if note.form.isEmpty, CivilDate.time(new.bytes.dropFirst().dropLast()) == nil {
                throw JSONFailure("\(path.text) is a Date, so write it like \"2030-01-31T12:00:00Z\"")
            }
            try keep(note, at: path)
        }
        return dumped == nil ? inner : shapes.serialized(as: outer, dumping: inner)
    }

    private mutating func compare(
        _ alignment: Alignment, of old: JSONPart, _ new: JSONPart, at path: Path, _ notes: [Note], shape: Int
    ) throws(JSONFailure) -> Int {
        let notesOfEntries = try distribute(notes, among: alignment.old)
        let oldShapes = shapes.entries(of: shape, count: alignment.old.count)
        var newShapes: [Int] = []
        for position in alignment.removed {
            report(path.adding(alignment.old[position].name), alignment.old[position].value, nil)
        }
        for (entry, origin) in zip(alignment.new, alignment.origins) {
            guard let origin else {
                report(path.adding(entry.name), nil, entry.value)
                noteAdded(entry.value)
                newShapes.append(PythonShapes.plain)
                continue
            }
            let (former, inner) = (alignment.old[origin], notesOfEntries[origin] ?? [])
            if new.kind == .object, former.name != entry.name {
                report(path.adding(former.name), former.value, nil)
                report(path.adding(entry.name), nil, entry.value)
            }
            guard former.value != entry.value || !inner.isEmpty else {
                newShapes.append(oldShapes[origin])
                continue
            }
            newShapes.append(
                try compare(former.value, entry.value, at: path.adding(entry.name), inner, shape: oldShapes[origin]))
        }
        let order = alignment.new.indices.compactMap(alignment.namesake)
        if zip(order, order.dropFirst()).contains(where: { $0 > $1 }) { report(path, old, new) }
        if let name = shapes.className(of: shape), rivals.contains(name) {
            warn("\(path.text) keeps its class \(shortened(name)).")
        }
        let changed = shapes.container(as: shape, entries: newShapes, alignment)
        if changed == PythonShapes.plain, shape != changed { hasUntypedParts = true }
        return changed
    }

    /// The notes within each entry, by its position. A step of a path is a name, an index, or a range of indexes.
    private mutating func distribute(_ notes: [Note], among entries: [JSONPart.Member]) throws(JSONFailure) -> [Int:
        [Note]]
    {
        guard !notes.isEmpty else { return [:] }
        let positions = Dictionary(entries.indices.map { (entries[$0].name, $0) }) { first, _ in first }
        var found: [Int: [Note]] = [:]
        for var note in notes {
            guard let step = note.steps.popFirst() else { continue }
            let bounds = step.elements.compactMap(\.integer)
            var range = positions[step].map { $0..<$0 + 1 } ?? 0..<0
            if bounds.count == 2, bounds[0] < bounds[1] { range = (bounds[0]..<bounds[1]).clamped(to: entries.indices) }
            try spend(8 * range.count)
            for position in range { found[position, default: []].append(note) }
        }
        return found
    }

    private mutating func keep(_ note: Note, at path: Path) throws(JSONFailure) {
        let place = JSONPart(elements: path.steps + note.steps)
        let written = note.form.isEmpty ? place : JSONPart(elements: [place] + note.form)
        try spend(written.bytes.count)
        if note.form.isEmpty { dates.append(written) } else { forms.append(written) }
    }

    private mutating func spend(_ byteCount: Int) throws(JSONFailure) {
        noteByteCount += byteCount
        guard noteByteCount > Self.carriedNoteByteCountMax else { return }
        throw JSONFailure("the notes on its types would be too large, so change it by a method")
    }

    private mutating func noteAdded(_ part: JSONPart) {
        if [.string, .array, .object].contains(part.kind) { hasUntypedParts = true }
    }

    private mutating func report(_ path: @autoclosure () -> Path, _ old: JSONPart?, _ new: JSONPart?) {
        changeCount += 1
        guard changes.count < Self.previewedChangeCountMax else { return }
        changes.append(Change(path: path().text, before: old?.shown ?? "", after: new?.shown ?? ""))
    }

    private mutating func warn(_ sentence: String) {
        if warnings.count + 1 < Self.previewedChangeCountMax { warnings.append(sentence) }
    }
}
