/// A decision of a worker. Starts, signals and updates carry orders as text, and `WorkflowCode` obeys them.
struct Order: Sendable {
    let verb: String
    let weight: Int
    var parameters: [Parameter] = []

    /// What a child or a handler's workflow begins with.
    static let firstOrders = Parameter.word(["idle", "idle", "work", "complete", "fail", "continue"])

    static let all: [Order] = [
        Order(verb: "idle", weight: 3),
        // As `idle`, but a signal with it has over 1 KiB.
        Order(verb: "large", weight: 1),
        // `doomed` fails once and for good, and its workflow with it. `single` has one attempt. `shaky` fails twice, after a heartbeat.
        Order(verb: "step", weight: 6, parameters: [.word(["plain", "single", "slow", "doomed", "shaky"])]),
        Order(verb: "steps", weight: 2),
        // The step pauses when its attempts are used up, and fails twice. `frail` has two attempts, and `brittle` one.
        Order(verb: "outage", weight: 6, parameters: [.word(["frail", "brittle"])]),
        Order(verb: "withdraw", weight: 2),
        Order(verb: "timer", weight: 3, parameters: [.word(["1", "300", "3000"])]),
        Order(
            verb: "child", weight: 8,
            parameters: [
                .childID, .word(["terminating", "terminating", "abandoning", "cancelling"]),
                firstOrders,
            ]),
        Order(verb: "operation", weight: 8, parameters: [.childID, Handler.styles, firstOrders]),
        // An update with this order completes in a later workflow task.
        Order(verb: "linger", weight: 4),
        Order(verb: "tell", weight: 6, parameters: [.id, .word(["idle", "idle", "work", "complete", "continue"])]),
        Order(verb: "askToCancel", weight: 1, parameters: [.id]),
        Order(verb: "memo", weight: 1),
        Order(verb: "attribute", weight: 1),
        Order(verb: "marker", weight: 1),
        Order(verb: "continue", weight: 4),
        // It completes when its steps have ended.
        Order(verb: "finish", weight: 1),
        Order(verb: "complete", weight: 1),
        Order(verb: "fail", weight: 1),
    ]
}
