import RaftoralBase

/// Where the protocol level of a group changes what an entry does. Entries of released levels keep their results, because nodes of
/// two releases apply the same log, and a restart applies it again. No other place compares levels.
public struct Rules: Equatable, Sendable {
    /// 0 stands for all levels below 7, whose rules are the same.
    public let level: UInt32

    public init(level: UInt32) { self.level = level }

    /// Those of a group that begins in a cluster of this level.
    init(ofCluster level: UInt32) { self.level = level >= Version.rulesLevel ? level : 0 }

    static let oldest = Rules(level: 0)
    /// Those of a cluster in which all nodes have this program.
    package static let newest = Rules(level: Version.protocolLevel)

    /// False: only a later program can apply the entries.
    package var areKnown: Bool { level <= Version.protocolLevel }
    /// The group only applies its log and raises its level. It takes no other command.
    package var isBelowFloor: Bool { level < Version.floorLevel }
    package func isBehind(_ clusterLevel: UInt32) -> Bool { level < clusterLevel }
    /// False: a command has to pass `withoutNewFields`.
    var knowsAllFields: Bool { isLevel12 }

    /// Only the files of this folder use these. Level 11 is released, so a new rule needs level 12.
    var isLevel7: Bool { level >= Version.rulesLevel }
    var isLevel8: Bool { level >= Version.correctionsLevel }
    var isLevel9: Bool { level >= Version.guaranteesLevel }
    var isLevel10: Bool { level >= Version.applicationsLevel }
    var isLevel11: Bool { level >= Version.contractLevel }
    var isLevel12: Bool { level >= Version.attemptsLevel }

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
    var hasNexus: Bool { isLevel7 }

    // MARK: - Level 7: features

    /// An entry names its namespace.
    var hasNamespaces: Bool { isLevel7 }
    /// Queues obey priorities, and count attempts for their limits.
    var ordersAndLimitsTasks: Bool { isLevel7 }
    var hasDeployments: Bool { isLevel7 }
    var hasStandaloneActivities: Bool { isLevel7 }
}
