/// Finds the event that an SDK's non-determinism error is about.
enum ReplayError {
    /// All SDKs put it into such errors.
    static let code = "TMPRL1100"

    /// What precedes the id of an event in the messages of the core, of Java's SDK and of Go's.
    private static let eventMarkers = [
        "HistoryEvent(id: ", "handling event ", "] Event ", "history event position ", "scheduleEventID: ",
    ]
    /// What precedes the id of a step or a timer in Go's messages. By default that is the id of its event.
    private static let idMarkers = ["(ActivityId:", "(TimerId:", "WorkflowId:", ", ID: "]

    /// The events that fit the message.
    static func events(namedBy message: String, in steps: RunSteps) -> [Int64] {
        for marker in eventMarkers {
            if let id = message.text(after: marker, upTo: " ,.)").flatMap({ Int64($0) }) { return [id] }
        }
        if let name = message.text(after: " of scheduled event '", upTo: "'") {
            let kind: RunStep.Kind =
                message.includes("Child workflow ")
                ? .child : message.includes("Nexus operation ") ? .operation : .activity
            let isKey = message.includes(" id of scheduled event") || message.includes(" service of scheduled event")
            return steps.all.filter { $0.kind == kind && (isKey ? $0.key : $0.name) == name }.map(\.eventID)
        }
        if let patch = message.text(after: "marker encountered for change ", upTo: ",") {
            return steps.patches.filter { $0.text.includes("\"\(patch)\"") }.map(\.eventID)
        }
        // A mismatch describes the event first, and then the command.
        let command = message.text(after: ", replay command is ", upTo: "") ?? ""
        let event = String(decoding: message.utf8.dropLast(command.utf8.count), as: UTF8.self)
        guard let id = idMarkers.compactMap({ event.text(after: $0, upTo: ",)") }).first, !id.isEmpty else { return [] }
        let found =
            steps.all.filter { $0.key == id }.map(\.eventID)
            + steps.timeline.timers.filter { $0.id == id }.map(\.eventID)
        return found.isEmpty ? [Int64(id)].compactMap { $0 } : found
    }
}
