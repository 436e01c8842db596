import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages

/// The namespaces that a split has frozen last, as this node has seen it. The calls that have waited arrive just after its end.
package struct LastFreeze {
    private var namespaces: Set<Namespace.Number> = []
    private var endedAt: Nanoseconds? = 0

    mutating func follow(_ split: SplitRecord?, now: Nanoseconds) {
        if let split, split.phase == .frozen {
            (namespaces, endedAt) = (Set(split.namespaces), nil)
        } else if endedAt == nil {
            endedAt = now
        }
    }

    package func hasHeld(_ namespace: Namespace.Number, within milliseconds: UInt64, now: Nanoseconds) -> Bool {
        let span = Nanoseconds.milliseconds(milliseconds)
        return namespaces.contains(namespace) && now < (endedAt ?? now) + span
    }
}
