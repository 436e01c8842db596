import RaftoralEngine
import RaftoralBase
import RaftoralCluster
import RaftoralMessages
import RaftoralStorage
import RaftoralTelemetry
import RaftoralWorkflows

/// On the leader: logs each problem when it begins and when it ends, and keeps the metrics on waiting workflows.
final class ProblemWatch: GroupService {
    /// Problems that one check logs as new, and as over. The others follow with the next check.
    private static let lineCountMax = 8

    /// Changed runs that a check for stuck workflows has stored before their time. With more, it waits for the next batch.
    private static let storedRunCountMax = 256
    /// Checks for stuck workflows in a row that are left out for that reason.
    private static let skippedCheckCountMax: UInt64 = 5

    private unowned let workflows: Workflows
    private let job: LeaderJob
    /// By their keys.
    private var logged: [UTF8Key: WorkflowProblem] = [:]
    private var metrics = WaitMetrics()
    private var failingCallbackCount: UInt64 = 0
    private var isIncomplete = false

    init(_ workflows: Workflows) {
        (self.workflows, job) = (workflows, LeaderJob(workflows.group))
        job.onTermEnd = { [weak self] in
            self.map { ($0.logged, $0.metrics, $0.failingCallbackCount) = ([:], WaitMetrics(), 0) }
            self?.isIncomplete = false
        }
    }

    func reconcile(now: Nanoseconds) {
        let node = workflows.node
        let interval = Nanoseconds.milliseconds(node.limits.node.problemCheckMilliseconds)
        guard job.leads else { return job.pause(for: interval) }
        let isOverdue = now - min(now, job.dueTime()) >= Self.skippedCheckCountMax * interval
        guard isOverdue || workflows.engine.cache.changedCount <= Self.storedRunCountMax, let check = job.begin() else {
            return
        }
        let names = Dictionary(uniqueKeysWithValues: workflows.engine.namespaces.all.map { ($0.number, $0.name) })
        let group = workflows.group
        let schedules = workflows.scheduleTroubles
        let ofNamespaces =
            workflows.engine.namespaces.limited.compactMap(Finding.init(quotaOf:))
            + workflows.engine.namespaces.importing.compactMap(Finding.init(importOf:))
        Pollers.ask(workflows) { [weak self, index = workflows.engine.changedIndex, id = group.id] pollers in
            group.readStore(after: index, until: check.cancellation) { database throws(StorageError) in
                let survey = try WaitSurvey(of: names.keys.ordered(), pollers, group: id, database)
                let (overview, findings, types) = try survey.report(
                    names, schedules: schedules, ofNamespaces: ofNamespaces)
                return (
                    overview, WaitMetrics(survey, types, names, findings),
                    survey.spreadNamespacesWithQueuedActivities
                )
            } completion: { (result: Result<(GetOverviewResponse, WaitMetrics, [Namespace.Number]), StorageError>) in
                check.end(pause: interval - min(interval, node.clock.now - now))
                guard let self, check.isCurrent, node.phase == .running,
                    case .success(let (overview, metrics, queued)) = result
                else { return }
                self.workflows.findBusyQueues(of: queued)
                self.publish(overview, metrics)
            }
        }
    }

    private func publish(_ own: GetOverviewResponse, _ ownMetrics: WaitMetrics) {
        guard let router = workflows.router else { return }
        SpreadDeadlocks.find(behind: [own], router, timeout: workflows.surveyTimeout) {
            [self, group = workflows.group] deadlocks in
            guard group.isLeader, group.node.phase == .running else { return }
            var overview = own
            (metrics, failingCallbackCount) = (ownMetrics, own.failingCallbackCount)
            isIncomplete = own.isIncomplete
            for deadlock in deadlocks where !own.problems.contains(where: { $0.key == deadlock.key }) {
                overview.problems.append(deadlock)
                metrics.add(deadlock)
            }
            log(overview, group.node)
        }
    }

    private func log(_ overview: GetOverviewResponse, _ node: NodeContext) {
        // Each failed attempt of a callback, and each termination, has a line of its own.
        let problems = overview.problems.filter { $0.reason != .callbackFails && $0.reason != .terminated }
        let keys = problems.map(\.key)
        // A problem may only have become smaller than the ones that are listed.
        if overview.omittedProblemCount == 0, !overview.isIncomplete {
            for key in logged.keys.ordered().filter({ !keys.contains($0) }).prefix(Self.lineCountMax) {
                guard let problem = logged.removeValue(forKey: key) else { continue }
                node.log(
                    .warning,
                    problem.messages.end,
                    [
                        "namespace": "\(problem.namespace)", "reason": "\(problem.reason.name)",
                        "query": "\(problem.query)",
                    ])
            }
        }
        let new = zip(keys, problems).filter { logged[$0.0] == nil }
        for (key, problem) in new.prefix(Self.lineCountMax) where logged.count < 10 * WaitSurvey.problemCountMax {
            logged[key] = problem
            node.log(
                .warning, problem.messages.begin,
                [
                    "namespace": "\(problem.namespace)", "reason": "\(problem.reason.name)",
                    "count": "\(problem.count)",
                    "cause": "\(problem.summary)", "remedy": "\(problem.remedy)", "workflow": "\(problem.workflowID)",
                    "query": "\(problem.query)",
                ])
        }
    }

    func stop() { job.cancel() }

    func collect(into exposition: inout Exposition) {
        (workflows.group.isLeader ? metrics : WaitMetrics()).collect(into: &exposition)
        exposition.gauge(
            "raftoral_failing_callbacks", "Callbacks to URLs that keep failing. Only the leader counts them.",
            workflows.group.isLeader ? failingCallbackCount : 0)
        let incomplete: Int = workflows.group.isLeader && isIncomplete ? 1 : 0
        exposition.gauge(
            "raftoral_diagnosis_incomplete", "1: a limit has ended the count of problems early, so it may be too low.",
            incomplete)
        let namespaces = workflows.engine.namespaces.all
        let busyKeyCount: Int = workflows.group.isLeader ? namespaces.reduce(0) { $0 + $1.keyLines.keys.count } : 0
        exposition.gauge(
            "raftoral_busy_keys", "Keys of objects that calls hold or await. Only the leader counts them.", busyKeyCount
        )
    }
}

extension WorkflowProblem {
    /// It stays the same as long as the problem lasts. The filter of a finding does not.
    fileprivate var key: UTF8Key {
        UTF8Key("\(namespace) \(reason.isStuck ? query : "\(workflowTypes) \(scheduleID) \(cause)") \(messages.begin)")
    }

    fileprivate var messages: (begin: StaticString, end: StaticString) {
        switch reason {
        case .deadlock: return ("workflows are in a deadlock", "a deadlock is over")
        case .keyBlocked: return ("keys of objects are blocked", "keys of objects are no longer blocked")
        case .scheduleStopped: return ("a schedule starts nothing", "a schedule is no problem any more")
        case .callbackLost: return ("callbacks were given up", "callbacks that were given up are no problem any more")
        case .stepAbandoned: return ("cancelled steps are unsettled", "cancelled steps are no problem any more")
        case .quota: return ("a namespace has reached a quota", "a namespace is below its quota again")
        case .import: return ("an import is unfinished", "an import has ended")
        case .overridden: return ("an override differs from the code", "an override no longer differs from the code")
        case .runsFail: return ("many runs fail", "few runs fail again")
        case .nearLimit: return ("workflows are near a limit", "workflows are no longer near a limit")
        default: break
        }
        if isOfActivities { return ("activities are stuck", "activities are no longer stuck") }
        if isOfOperations { return ("operations are stuck", "operations are no longer stuck") }
        return ("workflows are stuck", "workflows are no longer stuck")
    }
}
