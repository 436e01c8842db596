/// What an import has done, or what it would do. Its JSON is documented in docs/reference/import.md.
package struct ImportReport: Encodable, Sendable {
    /// Problems, and warnings, that the report of an import names. Further problems are only counted.
    package static let problemCountMax = 1000

    package enum Outcome: String, Encodable, Sendable { case checked, copied, switched, imported, stopped, undone }

    package enum Kind: String, Encodable, Sendable {
        case refused, setting, reappeared, vanished, uncertain, held, missing, different, timeout, asynchronous
        case fencedElsewhere = "fenced_elsewhere"
        case stillRunning = "still_running"
    }

    package struct Problem: Encodable, Sendable {
        package let kind: Kind
        package let workflowID: String
        package let runID: String
        package let message: String

        private enum CodingKeys: String, CodingKey { case kind, workflowID = "workflow_id", runID = "run_id", message }
    }

    package var outcome: Outcome
    package var namespace = ""
    package var source = ""
    package var running = 0
    package var ended = 0
    package var held = 0
    package var schedules = 0
    package var pauseSeconds = 0
    package var warnings: [String] = []
    package private(set) var problems: [Problem] = []
    package private(set) var problemCount = 0

    private enum CodingKeys: String, CodingKey {
        case outcome, namespace, source, running, ended, held, schedules, warnings, problems
        case pauseSeconds = "pause_seconds"
        case problemCount = "problem_count"
    }

    package init(outcome: Outcome = .imported) { self.outcome = outcome }

    package mutating func add(_ kind: Kind, workflowID: String = "", runID: String = "", _ message: String) {
        problemCount += 1
        guard problems.count < Self.problemCountMax else { return }
        problems.append(Problem(kind: kind, workflowID: workflowID, runID: runID, message: message))
    }

    package mutating func warn(_ message: String) {
        if warnings.count < Self.problemCountMax, !warnings.contains(message) { warnings.append(message) }
    }
}
