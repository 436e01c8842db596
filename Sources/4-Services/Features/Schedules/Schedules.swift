import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralWorkflows

/// The schedules of a group. All of them are in memory, in the order in which they are due. The state store has a copy for restarts
/// and lists.
package final class Schedules: Feature {
    /// Keeps the table small that has all schedules.
    private final class Box {
        let schedule: Schedule

        init(_ schedule: Schedule) { self.schedule = schedule }
    }

    /// The memory of all schedules of a cluster. Beyond it, none is created or enlarged. A small one counts about 1 KB, and 4 KB
    /// once it has acted 10 times.
    static let byteCountMax = 512 << 20

    /// An imported history may name the first run of a chain in another namespace.
    fileprivate struct Chain: Hashable {
        let namespace: Namespace.Number
        let firstRunID: String
    }

    private var all: [LogIndex: Box] = [:]
    private var numbers: [Namespace.Number: [UTF8Key: LogIndex]] = [:]
    /// By the first run of each chain that a schedule waits for.
    private var watchers: [Chain: LogIndex] = [:]
    /// The schedules with an order in flight, by its id.
    private(set) var senders: [Namespace.Number: [Int64: LogIndex]] = [:]
    private(set) var deadlines = DueSchedules()
    private(set) var byteCount = 0
    /// Those that may have a trouble.
    private(set) var suspects: Set<LogIndex> = []
    /// What has become of the times of all schedules since this node has loaded them. Only metrics read it.
    private(set) var totals: (started: Int64, skipped: Int64, missed: Int64, dropped: Int64) = (0, 0, 0, 0)
    /// The times and triggers that the schedules have taken. Their own counts must add up to it.
    private var takenCount: Int64 = 0
    /// Tests lower it.
    var byteCountLimit = Schedules.byteCountMax
    var changes = ScheduleTables.Changes()
    /// It owns the schedules.
    private weak var weakEngine: WeakTarget<ExecutionMachine>?
    var engine: ExecutionMachine? { weakEngine?.object }
    var resumesContinuedActions: Bool {
        rules.resumesContinuedActions && engine?.injectedBugs.contains(.forgetsContinuedActions) != true
    }

    var rules: Rules { engine?.rules ?? .newest }

    package static var tables: Tables { ScheduleTables.tables }

    package init(_ stored: StoredState?, in engine: ExecutionMachine) throws {
        weakEngine = engine.weakTarget
        engine.scheduler = self
        guard let database = stored?.database else { return }
        engine.zones = try ScheduleTables.load(from: database) { index(nil, as: $0) }
        takenCount = all.values.reduce(0) { $0 &+ $1.schedule.progress.accountedCount }
    }

    package static func start(in workflows: Workflows, _ router: Router) {
        ScheduleCalls(workflows: workflows).register(on: router)
        workflows.add(ScheduleDeadlines(workflows))
    }

    package func fill(_ batch: inout StateBatch, from engine: ExecutionMachine) {
        if batch.replacesMachine {
            changes = .init(schedules: all.mapValues { _ in .all }, zones: Set(engine.zones.keys))
        }
        changes.fill(&batch, zones: engine.zones) { self[$0] }
        changes = .init()
    }

    package func hasSameState(as other: any Component) -> Bool {
        guard let other = other as? Schedules else { return false }
        return count == other.count && all.allSatisfy { $0.value.schedule == other[$0.key] }
    }

    package func inconsistency(in engine: ExecutionMachine) -> String? {
        let list = all.values.map(\.schedule)
        let accountedCount = list.reduce(0) { $0 + $1.progress.accountedCount }
        if accountedCount != takenCount { return "the schedules account for \(accountedCount) of \(takenCount) times" }
        if byteCount != list.reduce(0, { $0 + $1.byteCount }) { return "the schedules do not have \(byteCount) bytes" }
        if !deadlines.hasExactly(list) { return "the due schedules differ" }
        if Set(watchers.keys) != Set(list.flatMap(\.watchedChains)) { return "the watched runs differ" }
        let suspected = list.filter { $0.suspectedCause != nil }.map(\.number)
        return Set(suspected) == suspects ? nil : "the schedules with a trouble differ"
    }

    // MARK: - Finding and changing

    var count: Int { all.count }

    subscript(number: LogIndex) -> Schedule? { all[number]?.schedule }

    subscript(id: String, in namespace: Namespace.Number) -> Schedule? {
        numbers[namespace]?[UTF8Key(id)].flatMap { self[$0] }
    }

    /// In no order.
    func schedules(where isWanted: (Schedule) -> Bool) -> [Schedule] {
        all.values.lazy.map(\.schedule).filter(isWanted)
    }

    func watcher(of run: Execution) -> Schedule? {
        if watchers.isEmpty { return nil }
        return watcher(of: run.state.firstRunID, in: run.state.namespace)
    }

    func watcher(of firstRunID: String, in namespace: Namespace.Number) -> Schedule? {
        watchers[Chain(namespace: namespace, firstRunID: firstRunID)].flatMap { self[$0] }
    }

    func isWatched(_ firstRunID: String, byOtherThan schedule: Schedule) -> Bool {
        watchers[Chain(namespace: schedule.namespace, firstRunID: firstRunID)].map { $0 != schedule.number } ?? false
    }

    /// What grows on its own may exceed the limit by a quarter. Then a schedule keeps one action in its buffer, one recent
    /// action, and no result.
    var isOverfull: Bool { byteCount > byteCountLimit + byteCountLimit / 4 }
    var bufferCapacity: Int { isOverfull ? 1 : ScheduleProgress.bufferedCountMax }

    /// - Parameter parts: what has changed besides its progress.
    /// - Parameter takenCount: of the times and triggers that it has taken since it was saved.
    func save(_ schedule: Schedule, _ parts: ScheduleTables.Parts = [], takenCount: Int64 = 0) {
        let old = self[schedule.number]
        let (before, after) = (old?.progress ?? .init(policies: .init(), state: .init()), schedule.progress)
        // It is no `invariant`, because a wrong count must not stop all nodes of a cluster.
        assert(
            !rules.accountsForTimes || takenCount == after.accountedCount - before.accountedCount,
            "each time is started, skipped, missed, dropped or waiting")
        // The rules of protocol level 7 lose times without counting them.
        self.takenCount &+= rules.accountsForTimes ? takenCount : after.accountedCount - before.accountedCount
        totals.started += after.actionCount - before.actionCount
        totals.skipped += after.skippedCount - before.skippedCount
        totals.missed += after.missedCount - before.missedCount
        totals.dropped += after.droppedCount - before.droppedCount
        let isToggled = old?.progress.state.paused != schedule.progress.state.paused
        changes.schedules[schedule.number, default: []].formUnion(isToggled ? parts.union(.attributes) : parts)
        var schedule = schedule
        if engine?.injectedBugs.contains(.forgetsSkippedTimes) == true { schedule.progress.skippedCount = 0 }
        index(old, as: schedule)
    }

    /// The metrics do not count what the schedule has done on another cluster.
    func saveImported(_ schedule: Schedule, takenCount: Int64) {
        let before = totals
        save(schedule, .outcome, takenCount: takenCount)
        totals = before
    }

    func remove(_ schedule: Schedule) {
        changes.schedules[schedule.number] = .all
        takenCount &-= schedule.progress.accountedCount
        index(schedule, as: nil)
    }

    private func index(_ old: Schedule?, as new: Schedule?) {
        if let old {
            byteCount -= old.byteCount
            suspects.remove(old.number)
            deadlines.remove(old)
            for chain in old.watchedChains { watchers[chain] = nil }
            if let order = old.progress.order {
                senders[old.namespace]?[order.id] = nil
                if senders[old.namespace]?.isEmpty == true { senders[old.namespace] = nil }
            }
            if new == nil { (all[old.number], numbers[old.namespace, default: [:]][UTF8Key(old.id)]) = (nil, nil) }
        }
        guard let new else { return }
        byteCount += new.byteCount
        if new.suspectedCause != nil { suspects.insert(new.number) }
        deadlines.insert(new)
        for chain in new.watchedChains { watchers[chain] = new.number }
        if let order = new.progress.order { senders[new.namespace, default: [:]][order.id] = new.number }
        all[new.number] = Box(new)
        if old == nil { numbers[new.namespace, default: [:]][UTF8Key(new.id)] = new.number }
    }

    package func didDelete(_ namespace: Namespace) {
        for number in (numbers[namespace.number] ?? [:]).values { if let schedule = self[number] { remove(schedule) } }
        numbers[namespace.number] = nil
    }
}

extension Schedule {
    fileprivate var watchedChains: [Schedules.Chain] {
        progress.watchedRunIDs.map { Schedules.Chain(namespace: namespace, firstRunID: $0) }
    }
}
