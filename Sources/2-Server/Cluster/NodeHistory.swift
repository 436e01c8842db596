import RaftoralMessages

/// What has happened since this node started, for operators.
package struct NodeHistory {
    /// Elections and changes of members that a node remembers for its page.
    private static let rememberedEventCountMax = 30

    /// The oldest first.
    package private(set) var events: [ClusterEvent] = []
    /// When it last sent a whole backup, also before its start; 0: it has not.
    package internal(set) var backupMilliseconds: Int64 = 0

    mutating func add(_ text: String, at milliseconds: Int64) {
        if events.count == Self.rememberedEventCountMax { events.removeFirst() }
        events.append(ClusterEvent(milliseconds: milliseconds, text: text))
    }
}
