import RaftoralBase
import RaftoralTransport

/// How many runs of a workflow execute at a time, across all nodes and workers. Further starts return at once, and their runs wait.
///
/// ```swift
/// static let runLimit = WorkflowLimit(50, perKey: 2)
/// ```
///
/// A run keeps its slot until it ends, also while it sleeps. To limit only the calls of a service, use a `StepQueue`.
public struct WorkflowLimit: Equatable, Sendable {
    /// Nil: any number.
    public let count: Int?
    /// For each value of the workflow's `runKey`. Nil: any number.
    public let countPerKey: Int?

    /// Each number is at least 1.
    public init(_ count: Int? = nil, perKey countPerKey: Int? = nil) {
        self.count = count
        self.countPerKey = countPerKey
    }
}

/// Tells whom a run is for, such as a customer. Limits and rates count by it, and the keys of a step queue take turns.
///
/// ```swift
/// static let runKey = WorkflowKey<Job> { $0.customer }
/// ```
///
/// It is stored as the search attribute `RaftoralKey`, and no codec encrypts it. An empty text is no key.
public struct WorkflowKey<Input>: Sendable {
    /// The key of a Swift run. Of a longer one, its SHA-256 counts, as in the other languages.
    static var runKeyByteCountMax: Int { 64 }

    /// Nil: the workflow declares no key.
    let read: (@Sendable (Input) -> String)?

    init() { read = nil }

    /// - Parameter key: must do no I/O, and give the same for the same input.
    public init(_ key: @escaping @Sendable (Input) -> some CustomStringConvertible & SendableMetatype) {
        read = { key($0).description }
    }

    /// Empty: the run has none.
    package func text(for input: Input) -> String {
        guard let key = read?(input) else { return "" }
        guard key.utf8.count > Self.runKeyByteCountMax || key.hasNUL else { return key }
        return Digest.sha256(Array(key.utf8)).hexadecimal
    }
}

/// Limits the attempts of the steps that name it, across all workflows, nodes and workers of a namespace.
///
/// ```swift
/// let mail = StepQueue("mail", limit: 20, rate: 100, ratePerKey: 5)
///
/// static let stepQueues = [mail]
/// try await context.step("send", queue: mail) { try await mailer.send(text) }
/// ```
///
/// The keys of the runs take turns. The wait for a slot uses no attempt, and neither the step's timeout nor its policy's duration.
public struct StepQueue: Equatable, Sendable {
    public let name: String
    public let limit: Int?
    public let limitPerKey: Int?
    public let rate: Double?
    public let ratePerKey: Double?

    /// - Parameters:
    ///   - name: belongs to the namespace. The activities of the task queue of this name count, too.
    ///   - limit: the attempts that run at a time, from 1.
    ///   - limitPerKey: the same for each `runKey`.
    ///   - rate: the attempts that begin per second, from 0.000001.
    ///   - ratePerKey: the same for each `runKey`.
    public init(
        _ name: String, limit: Int? = nil, limitPerKey: Int? = nil, rate: Double? = nil, ratePerKey: Double? = nil
    ) {
        self.name = name
        self.limit = limit
        self.limitPerKey = limitPerKey
        self.rate = rate
        self.ratePerKey = ratePerKey
    }
}

/// When the cluster starts a workflow that has no input. The id of the schedule is the app, a slash and the workflow's type.
///
/// ```swift
/// static let schedule = WorkflowSchedule.cron("0 9 * * *", timeZone: "Europe/Berlin", overlap: .wait)
/// ```
public struct WorkflowSchedule: Equatable, Sendable {
    /// What becomes of missed times: those of an outage, and those that come while the previous run is open.
    public enum Overlap: Sendable {
        /// Each gets its run, one after the other. This suits billing.
        case wait
        /// The latest one gets a run. This suits a workflow that brings something up to date.
        case once
        /// None gets a run. This suits a workflow that only polls.
        case skip
    }

    enum Times: Equatable {
        case never
        case cron(String, timeZone: String)
        case every(Duration)
    }

    let times: Times
    let overlap: Overlap

    /// - Parameters:
    ///   - text: such as `0 6 * * MON` or `@daily`. Both the day of the month and the day of the week have to match.
    ///   - timeZone: such as `Europe/Berlin`.
    public static func cron(_ text: String, timeZone: String = "UTC", overlap: Overlap) -> WorkflowSchedule {
        WorkflowSchedule(times: .cron(text, timeZone: timeZone), overlap: overlap)
    }

    /// - Parameter interval: whole seconds, counted from 1970.
    public static func every(_ interval: Duration, overlap: Overlap) -> WorkflowSchedule {
        WorkflowSchedule(times: .every(interval), overlap: overlap)
    }
}

extension Workflow {
    public static var runLimit: WorkflowLimit { WorkflowLimit() }
    public static var runKey: WorkflowKey<Input> { WorkflowKey() }
    public static var schedule: WorkflowSchedule { WorkflowSchedule(times: .never, overlap: .wait) }
    public static var stepQueues: [StepQueue] { [] }
}

extension StartOptions {
    /// With the key of this input, unless the workflow has none.
    package func keyed<W: Workflow>(for _: W.Type, _ input: W.Input) -> StartOptions {
        var options = self
        let key = W.runKey.text(for: input)
        if !key.isEmpty { options.searchAttributes[SDKName.keyAttribute] = key }
        return options
    }
}
