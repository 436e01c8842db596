/// What an import has done, or what it would do. Its JSON has these members:
///
/// - `outcome`: `checked`, `copied`, `switched`, `imported`, `undone`, or `stopped` if the command ended before the
///   release.
/// - `namespace`, `source`: `--namespace` and `--from`.
/// - `running`, `ended`: the selected runs that were imported as running and as ended, including by earlier attempts.
///   With `--check`: those that would be imported.
/// - `held`: the runs that are still held.
/// - `schedules`: the selected schedules.
/// - `pause_seconds`: the expected pause, or 0 if a repetition has skipped the check.
/// - `problems`: the first 1,000, each with `kind`, `workflow_id`, `run_id` and `message`.
/// - `problem_count`: the number of all problems.
/// - `warnings`: texts, which do not change the exit code.
///
/// The kinds of problems, each with its remedy:
/// - `refused`: the cluster cannot take the run. A running one stops the import, and an ended one is left out. A child
///   that is older than the retention stops it if its parent still waits for it. If the run was already terminated on
///   the source, its history is written to a file `refused-*.jsonl` in the current folder. Raise the limit that the
///   message names, let the run end, or leave it out with `--query`.
/// - `setting`: a setting of the namespace cannot be imported, or differs. Change it on either side.
/// - `fenced_elsewhere`: another import has terminated the run, and this cluster lacks it. Check `--address` and
///   `--namespace`, or add `--force`.
/// - `reappeared`: the source has a new run of a workflow id that has moved, for example by signal-with-start. That run
///   is left alone. Switch the client, terminate the new run, release the held one, and pass the signals on.
/// - `vanished`: the source deleted the run after the fence, before the command could read its final history. Release
///   it if it can do without its last signals and results.
/// - `uncertain`: a worker was still active, and a message between workflows or an activity attempt was in progress at
///   the fence, or a child was cancelled. Compare the histories of sender and receiver, or complete the activity by its
///   id. Or a schedule has started the run because of a fence: release it after the earlier runs.
/// - `held`: the run stays held because of another problem. Resolve that problem, then release the run.
/// - `still_running`, `missing`: only the source has the run, because it began late or no list had shown it. Repeat the
///   command.
/// - `asynchronous`, `timeout`: a wait would not end, or has not. Do what the message says, and repeat the command.
///   `timeout` also names a timeout that may end in the pause, or has. `--allow-timeouts` accepts those.
/// - `different`: an ended run differs between the two sides. Compare the histories.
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
