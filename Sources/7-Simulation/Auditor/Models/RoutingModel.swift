/// Which version of a deployment gets the tasks of a workflow. The model does not know the hash of a workflow id, and narrows it down.
package struct RoutingModel {
    package private(set) var current = ""
    package private(set) var ramping = ""
    package private(set) var percentage: Float = 0
    /// The builds of the pinned workflows, by their ids.
    package var pins: [String: String] = [:]
    private var highestOutside: [String: Float] = [:]
    private var lowestInside: [String: Float] = [:]

    package init() {}

    package mutating func setCurrent(_ build: String) {
        current = build
        if ramping == build { ramp("", to: 0) }
    }

    package mutating func ramp(_ build: String, to percentage: Float) {
        if build != ramping {
            highestOutside = [:]
            lowestInside = [:]
        }
        ramping = build
        self.percentage = percentage
    }

    package func builds(for id: String) -> [String] {
        if let pin = pins[id] { return [pin] }
        if percentage <= highestOutside[id] ?? 0 { return [current] }
        return percentage >= lowestInside[id] ?? 100 ? [ramping] : [current, ramping]
    }

    package mutating func note(_ id: String, on build: String) {
        guard builds(for: id).count > 1 else { return }
        if build == ramping { lowestInside[id] = percentage } else { highestOutside[id] = percentage }
    }
}
