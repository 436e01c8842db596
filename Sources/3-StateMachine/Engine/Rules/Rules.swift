import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// Where the protocol level of a group changes what an entry does. Entries of released levels keep their results, because nodes of
/// two releases apply the same log, and a restart applies it again. No other place compares levels.
public struct Rules: Equatable, Sendable {
    /// 0 stands for all levels below 7, whose rules are the same.
    public let level: UInt32

    public init(level: UInt32) { self.level = level }

    private var isLevel7: Bool { level >= Version.rulesLevel }
    /// Only the files of this folder use these. Release 0.5.0 has level 9, so a new rule needs level 10.
    var isLevel8: Bool { level >= Version.correctionsLevel }
    var isLevel9: Bool { level >= Version.guaranteesLevel }
    var isLevel10: Bool { level >= Version.applicationsLevel }

    /// The level of a command that the engine applies at every level.
    static let anyLevel: UInt32 = 0

    func admits(commandOfLevel required: UInt32) -> Bool { level >= required }

    // MARK: - Level 7: progress

    /// After events have spoilt a workflow task, the next one keeps signals out. Before: a busy run could never end.
    var protectsTasks: Bool { isLevel7 }
    /// An update that breaks its workflow task fails. Before: it came with every further task.
    var abortsUpdates: Bool { isLevel7 }
    /// A rejected update does not end a start delay, and its task is discarded only if the worker can take its events again.
    var discardsTasksSafely: Bool { isLevel7 }
    /// A worker without a sticky queue gets the next task with its answer, too, and only as many eager activities as fit.
    var fillsAnswers: Bool { isLevel7 }
    /// Queries travel with workflow tasks.
    public var carriesQueries: Bool { isLevel7 }
    /// A run whose commands do not fit into a request is terminated. Before: its task failed without end.
    var terminatesOversizedTasks: Bool { isLevel7 }
    /// A run remembers why its code fails.
    var recordsTroubles: Bool { isLevel7 }

    // MARK: - Level 7: space

    /// Memory is a cache, and an entry may find every run that the store has. Before: all runs that entries can find were in memory,
    /// and a limit for their size refused commands.
    public var readsStore: Bool { isLevel7 }
    /// Failures of attempts are cut, and the state of a run and the values in it have limits.
    var boundsState: Bool { isLevel7 }
    /// Search attributes must have their types, and a registered type stays.
    public var checksSearchAttributes: Bool { isLevel7 }

    // MARK: - Level 7: exactly once

    /// A task token has a check that no other cluster, and no other time of this one, gives.
    var checksTokens: Bool { isLevel7 }
    /// A run and its successor keep the ids of all recent signals. Before: of the last 16.
    var keepsRecentSignals: Bool { isLevel7 }

    /// Ids are equal if their bytes are. Before: also if Unicode calls them equivalent.
    func isSame(_ one: String, _ other: String) -> Bool { isLevel7 ? one.isExactly(other) : one == other }
    var comparesBytes: Bool { isLevel7 }

    // MARK: - Level 7: as Temporal's server does it

    /// U+0000 does not hide what a failure says about retries, and only timeouts of an attempt are retried.
    var readsAllFailures: Bool { isLevel7 }
    /// Schedule-to-close wins over a timeout of the same time, and only the last timeout has heartbeat details.
    var reportsTimeoutsExactly: Bool { isLevel7 }
    /// Events and the state have what clients read: defaults, reset points, the open activities of an ended run.
    var recordsDetails: Bool { isLevel7 }
    /// The event that starts an activity has the time at which its last attempt began. Before: that of its end.
    var datesActivityStarts: Bool { isLevel7 }
    /// A run counts its changes, and the `task_id` of each event is the index of the entry that has added it.
    var numbersChanges: Bool { isLevel7 }
    /// Links, conflict options, jitter and the parts of a priority take effect.
    var obeysAllFields: Bool { isLevel7 }
    /// A cron schedule may name a time zone. Before: only UTC.
    var takesZones: Bool { isLevel7 }
    /// Workflows call Nexus operations, and have completion callbacks.
    public var hasNexus: Bool { isLevel7 }

    // MARK: - Level 7: features

    /// An entry names its namespace.
    package var hasNamespaces: Bool { isLevel7 }
    /// Queues obey priorities, and count attempts for their limits.
    var ordersAndLimitsTasks: Bool { isLevel7 }
    package var hasDeployments: Bool { isLevel7 }
    package var hasStandaloneActivities: Bool { isLevel7 }

    /// The command as a program of level 6 reads it.
    static func withoutNewFields(_ command: ExecutionCommand) -> ExecutionCommand {
        switch command {
        case .start(var start):
            start.request.links = []
            start.request.onConflictOptions = nil
            (start.request.versioningOverride, start.request.eagerWorkerDeploymentOptions) = ([], [])
            start.signal?.links = []
            start.update?.request?.dropNewFields()
            return .start(start)
        case .signal(var signal):
            signal.request.links = []
            return .signal(signal)
        case .cancel(var cancel):
            cancel.request.links = []
            return .cancel(cancel)
        case .terminate(var terminate):
            terminate.request.links = []
            return .terminate(terminate)
        case .update(var update):
            update.request.request?.dropNewFields()
            return .update(update)
        case .startActivity(var start):
            start.taskQueue = ""
            return .startActivity(start)
        default: return command
        }
    }
}

extension Temporal.Request {
    fileprivate mutating func dropNewFields() {
        (links, completionCallbacks, propagatedNexusSerializationContext) = ([], [], [])
    }
}
