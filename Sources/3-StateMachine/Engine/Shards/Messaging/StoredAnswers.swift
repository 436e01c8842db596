import RaftoralBase
import RaftoralEngineMessages

/// The answers that the group has given to messages from other shards, until their senders have confirmed them. Both sides of a
/// split keep all of them.
package final class StoredAnswers {
    package struct Key: Hashable, Comparable {
        package let namespace: Namespace.Number
        package let senderHash: UInt64
        package let id: Int64

        init(_ key: MessageKey, in namespace: Namespace.Number) {
            (self.namespace, senderHash, id) = (namespace, key.senderHash, key.id)
        }

        package static func < (one: Self, other: Self) -> Bool {
            (one.namespace, one.senderHash, one.id) < (other.namespace, other.senderHash, other.id)
        }
    }

    /// Answers to messages from other groups that a group keeps until they are confirmed. Further messages wait.
    package static let storedAnswerCountMax = 200_000

    /// A copy of a message that was sent before this time is refused, because its answer may be forgotten.
    package internal(set) var watermark: Int64 = 0
    /// As `MachineState.logMilliseconds`. Watermarks go by the time of the log.
    package var aheadMilliseconds: Int64 = 0
    package private(set) var all: [Key: StoredAnswer] = [:]
    private var changed: Set<Key> = []

    package subscript(key: MessageKey, in namespace: Namespace.Number) -> MessageAnswer? {
        all[Key(key, in: namespace)]?.answer
    }

    func requireRoom() throws(ExecutionRejection) {
        guard all.count >= Self.storedAnswerCountMax else { return }
        throw .exhausted("\(all.count) answers wait until other groups confirm them: check 'raftoral group list'")
    }

    func insert(_ stored: StoredAnswer) {
        restore(stored)
        changed.insert(Key(stored.key, in: stored.namespace))
    }

    func forget(_ keys: [MessageKey], in namespace: Namespace.Number, sentUntil milliseconds: Int64) {
        watermark = max(watermark, milliseconds + 1)
        for key in keys { remove(Key(key, in: namespace)) }
    }

    func removeAll(where isMeant: (Key) -> Bool) { all.keys.filter(isMeant).forEach(remove) }

    private func remove(_ key: Key) { if all.removeValue(forKey: key) != nil { changed.insert(key) } }

    // MARK: - Storing

    package func restore(_ stored: StoredAnswer) { all[Key(stored.key, in: stored.namespace)] = stored }

    package func takeChanged(isWhole: Bool) -> [Key] {
        defer { changed = [] }
        return isWhole ? all.keys.ordered() : changed.ordered()
    }
}
