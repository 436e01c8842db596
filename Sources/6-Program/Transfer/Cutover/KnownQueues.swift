import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf

/// The task queues of a move. Temporal's API cannot list them, so they come from runs, schedules and deployments.
struct KnownQueues {
    /// Task queues whose workers an import looks for, and whose settings it copies.
    static let queueCountMax = 10_000
    /// Those of them that no running run uses.
    static let idleQueueCountMax = 500
    private static let noteByteCount = 512 << 10
    private static let noteKey = "queues"

    private var all: Set<UTF8Key> = []
    private var idleCount = 0
    private var savedCount = 0

    var names: [String] { all.ordered().map(\.text) }

    /// Returns false if there is no room for it.
    mutating func add(_ name: String, isInUse: Bool) -> Bool {
        if name.isEmpty || all.contains(UTF8Key(name)) { return true }
        guard all.count < Self.queueCountMax, isInUse || idleCount < Self.idleQueueCountMax else { return false }
        all.insert(UTF8Key(name))
        if !isInUse { idleCount += 1 }
        return true
    }

    mutating func load(from target: ImportTarget) {
        for name in NumberedFields((target.note(Self.noteKey) ?? [])[...]).all(1) {
            _ = add(String(decoding: name, as: UTF8.self), isInUse: true)
        }
        savedCount = all.count
    }

    /// A later command does not read the histories again that this one has copied. Nil: the journal has all names.
    mutating func takeNote() -> ImportNote? {
        guard savedCount < all.count else { return nil }
        savedCount = all.count
        var note = ImportNote(key: Self.noteKey)
        for name in names where note.value.count < Self.noteByteCount { note.value.appendField(1, Array(name.utf8)) }
        return note
    }
}
