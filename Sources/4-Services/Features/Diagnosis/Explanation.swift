import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralModel
import RaftoralWorkflows

/// Why runs wait, in words, and as a filter. The web UI, the commands and the log all show these.
struct Explanation {
    /// How much of an error the summary has.
    enum Extent {
        /// For a list of runs.
        case start
        /// For a problem.
        case firstLine
        /// For one run.
        case whole
    }

    var extent = Extent.firstLine
    /// The child or the other workflow that `wait` names, if this shard knows more than its id.
    var partner: RunTitle?
    /// The run of `wait` is a durable function's.
    var isOfFunction = false
    let group: WaitGroup
    let reason: WaitReason
    /// Of one run of the group.
    let wait: Wait?
    /// A polled queue whose name resembles that of a queue without workers.
    let similarQueue: String?
    private let isPolled: Bool
    /// Workers poll the queue for the other kind of tasks.
    private let isPolledOtherwise: Bool
    private let isBusy: Bool
    private let areWritesSlow: Bool
    private let isBehindDeadlock: Bool
    /// That gets the tasks, where only other versions have workers.
    private let unpolledVersion: WorkerVersion?

    init(_ group: WaitGroup, _ reason: WaitReason, _ wait: Wait?, _ survey: WaitSurvey) {
        (self.group, self.reason, self.wait) = (group, reason, wait)
        let (queue, pollers) = (QueueName(group), survey.pollers)
        isPolled =
            pollers[queue] != nil || !pollers.isComplete || group.queue == Execution.functionQueue
            || group.section.kind == .operation
        isPolledOtherwise =
            pollers[QueueName(queue.namespace, group.queue, isForActivities: !queue.isForActivities)] != nil
        isBusy = survey.isBusy(queue)
        areWritesSlow = pollers.areWritesSlow
        isBehindDeadlock = survey.isBehindDeadlock(group)
        unpolledVersion = survey.unpolledVersions[group.id]
        similarQueue =
            reason == .noWorker && !isPolledOtherwise && unpolledVersion == nil ? pollers.similar(to: queue) : nil
    }

    // MARK: - The filter

    static func query(_ reasons: [WaitReason]) -> String {
        let names = reasons.map { "'\($0.name)'" }.joined(separator: ", ")
        return WaitColumn.reason.rawValue + (reasons.count == 1 ? " = \(names)" : " IN (\(names))")
    }

    /// Groups with the same one are one problem.
    static func query(_ group: WaitGroup, _ reason: WaitReason) -> String {
        let (queue, cause) = ((WaitColumn.queue.rawValue, group.queue), (WaitColumn.cause.rawValue, group.cause))
        let type = (Column.type.rawValue, group.type)
        let terms: [(String, String)] =
            switch reason {
            case .noWorker: group.cause.isEmpty ? [queue] : [queue, cause]
            case .backlog: [queue]
            case .lost where group.cause == Wait.result: [(WaitColumn.activity.rawValue, group.activity), cause]
            case .held, .otherShard, .lost: [cause]
            case .limit: [group.kind == .admission ? type : queue, cause]
            case .workflowTaskFails where !group.activity.isEmpty:
                [type, cause, (WaitColumn.activity.rawValue, group.activity)]
            case .workflowTaskFails, .messageLimit, .timedOut, .historyFull: [type, cause]
            case .activityFails, .operationFails, .stepPaused, .stepInDoubt, .stepOverdue, .stepBlocked:
                [(WaitColumn.activity.rawValue, group.activity), cause]
            case .noHandler, .restored: [(WaitColumn.activity.rawValue, group.activity)]
            default: []
            }
        return terms.reduce(query([reason])) { "\($0) AND \($1.0) = \(quoted($1.1))" }
    }

    /// Names the first few of the runs.
    static func query(runIDs: [String]) -> String {
        "RunId IN (\(runIDs.prefix(WaitSurvey.namedRunCountMax).map(quoted).joined(separator: ", ")))"
    }

    /// The reverse of `query(runIDs:)`. Any other filter names no runs.
    static func runIDs(in query: String) -> [String] {
        guard query.hasPrefix("RunId IN (") else { return [] }
        return query.split(separator: "'").enumerated().filter { $0.offset % 2 == 1 }.map { String($0.element) }
    }

    static func quoted(_ text: String) -> String {
        let escaped = text.utf8.flatMap { $0 == 0x27 || $0 == 0x5C ? [$0, $0] : [$0] }
        return "'\(String(decoding: escaped, as: UTF8.self))'"
    }

    // MARK: - Words

    private var isSwift: Bool { group.queue == Execution.functionQueue }
    private var isStandalone: Bool { group.section.kind == .activity }
    private var type: String { group.type == SDKName.mapName ? "a map" : Self.short(group.type) }
    private var queue: String { "\"\(Self.short(group.queue))\"" }
    private var name: String { Self.short(wait?.name ?? group.activity) }
    private var other: RunTitle { partner ?? RunTitle(workflowID: wait?.name ?? "") }
    private var quotedOther: String { other.isOrdinary ? "\"\(name)\"" : other.phrase }
    private var endpoint: String { "Nexus endpoint \"\(Self.short(group.activity))\"" }
    private var tasks: String { QueueName(group).isForActivities ? "activities" : "workflow tasks" }

    private static let codecAdvice = " If its workers have a codec, give a result by the web UI or an SDK's client."

    private static func short(_ name: String) -> String { name.shortened(to: 100) }

    /// The first line of the failure's message, after its type.
    static func detail(_ type: String, _ message: String) -> String { detail(type, line: message.firstLine) }

    private static func detail(_ type: String, line: String) -> String {
        let parts = [type, line.inQuotes].filter { !$0.isEmpty }
        return parts.isEmpty ? "." : ": " + parts.joined(separator: " ")
    }

    private var message: String {
        let text = wait?.message ?? ""
        let lines = text.split(whereSeparator: \.isNewline)
        switch extent {
        case .start: return text.firstLine
        case .firstLine: return String(lines.first ?? "")
        case .whole: return lines.map { $0.drop(while: \.isWhitespace) }.joined(separator: " ")
        }
    }

    private func failure(_ type: String = "") -> String {
        Self.detail(type, line: message)
            + (isPolled ? "" : " No worker polls \(queue) now.")
    }

    /// The last failure of a step or an activity.
    private var failureOfAttempt: String {
        let loss = group.cause == Self.lostLease ? ". Its worker was lost, or has stopped reporting" : ""
        return loss + failure(group.cause)
    }

    private var isPinned: Bool { unpolledVersion.map { $0.label.isExactly(group.cause) && !$0.isUnversioned } ?? false }

    var summary: String {
        switch reason {
        case .noWorker where unpolledVersion?.isUnversioned == true:
            return
                "Only versioned workers poll the task queue \(queue) for \(tasks), but these tasks are not routed to any of their versions."
        case .noWorker where unpolledVersion != nil:
            return
                "No worker of version \"\(Self.short(unpolledVersion?.label ?? ""))\" polls the task queue \(queue) for \(tasks)."
                + (isPinned ? " The workflows are pinned to it." : " It is the current or the ramping version.")
        case .noWorker:
            let what =
                isPolledOtherwise ? " for \(tasks)" : group.kind == .queuedActivity ? " for the activity \(name)" : ""
            return "No worker polls the task queue \(queue)\(what)."
                + (similarQueue.map { " Workers poll \"\(Self.short($0))\"." } ?? "")
        case .workflowTaskFails:
            switch group.cause {
            case Wait.nonDeterminism: return "\(type) no longer replays\(failure(Wait.nonDeterminism))"
            case Wait.stoppedNode, Wait.stoppedWorkers, Wait.ambiguousCall, Wait.unstorableValue, Wait.endlessLoop,
                Wait.refusedCall,
                Wait.unknownFunction, Wait.unknownMethod, Wait.unfitInput, Wait.unfitSignal, Wait.unfitState,
                Wait.fullHistory:
                return "\(type) has stalled\(failure())"
            case Wait.lostWorkers: return "\(type) waits for a worker that executes it alone\(failure())"
            case Wait.olderSDK:
                return "A newer SDK has begun \(type), and the free workers of \(queue) have an older one."
            case Wait.unknownType where isSwift:
                let version = wait?.message.text(after: "\" version ", upTo: " ").map { ", version \($0)," } ?? ""
                return "No worker or node with the code of \(type)\(version) is up."
            case Wait.unknownType: return "Unknown workflow type \(type)\(failure())"
            case Wait.timeout: return "The workflow task of \(type) keeps timing out\(failure())"
            default:
                if isOfFunction, !isSwift { return "\(type) has stalled\(failure(group.cause))" }
                return "The \(isSwift ? "code" : "workflow task") of \(type) keeps failing\(failure(group.cause))"
            }
        case .stepPaused where Self.mistakes.contains(group.cause):
            return "Step \(name) is paused, because its code has a mistake\(failure(group.cause))"
        case .stepBlocked: return "Step \(name) cannot continue, because its worker waits for \(group.cause)."
        case .stepPaused: return "Step \(name) has used up its attempts, and is paused\(failureOfAttempt)"
        case .stepInDoubt where group.cause == StepPause.unstorableType:
            return "Step \(name) has acted, and is paused\(failure(group.cause))"
        case .stepInDoubt:
            return "Step \(name) is paused, and its single attempt may have acted\(failureOfAttempt)"
        case .stepOverdue:
            let host = group.cause.isEmpty ? "" : " on \(isOnNode ? "node" : "worker") \(group.cause.inQuotes)"
            return "Step \(name) has timed out, but its body still runs\(host). Its retry or compensation waits for it."
        case .activityFails:
            if group.cause == Wait.notBegun { return "Workers cannot begin step \(name)\(failure())" }
            if group.cause == Wait.unknownType { return "Unknown activity type \(name)\(failure())" }
            return "\(isSwift ? "Step" : "Activity") \(name) keeps failing\(failureOfAttempt)"
        case .backlog where areWritesSlow:
            return "The task queue \(queue) has a backlog of \(tasks). Writes are slow, and each task waits for them."
        case .backlog:
            return "The task queue \(queue) has a backlog of \(tasks)."
                + (isBusy ? " Some are running, and no worker asks for more." : " Its workers do not keep up.")
        case .limit where group.kind == .queuedStep:
            return "A rate or a limit of the step queue \(queue) holds its steps back."
        case .limit:
            return group.kind == .admission
                ? "Runs of \(type) wait for \(name.isEmpty ? "their limit" : name)."
                : "A rate or a limit of the task queue \(queue) holds its \(tasks) back."
        case .operationFails: return "Operation \(name) at \(endpoint) keeps failing\(failure(group.cause))"
        case .noHandler: return "No handler takes the operations of \(endpoint), or its handlers do not keep up."
        case .messageLimit:
            return "\(type) waits for a signal or an update, but has reached the limit of \(group.cause) for one run."
        case .timedOut: return "\(type) has timed out, but does not end: \(ofTimeout.cause)."
        case .historyFull: return "The history of \(type) is full: it is at or near its limit of \(group.cause)."
        case .held: return ofHold.summary
        case .restored:
            return
                "The single attempt of step \(name) waits for the release, because the lost cluster may have made it."
        case .lost where group.cause == Wait.result:
            // Rows from below protocol level 10 have all activities in one group.
            let subject = group.activity.isEmpty ? "an activity" : "activity \(name)"
            return "The result of an attempt of \(subject) may be lost, because time has gone back since its start."
        case .lost where group.cause == Wait.parent:
            return "\(type) runs on, but a restore or recovery has made its parent \(quotedOther) forget its start."
        case .lost:
            return
                "\(type) waits for \(other.isOrdinary ? "the \(group.cause) " : "")\(quotedOther), which a reset, a restore, a recovery or an import has lost."
        case .otherShard:
            return group.cause == Wait.parent
                ? "The parent \(quotedOther) in another shard has not confirmed the start of its child."
                : "A message to \(quotedOther) in another shard has no answer."
        case .queued where group.kind == .otherShard:
            if !other.isOrdinary { return "\(other.phrase) in another shard" }
            return "\(group.cause == Wait.parent ? "its parent" : "workflow") \(name) in another shard"
        case .operation: return "operation \(name)"
        case .queued where group.kind == .queuedOperation: return "a handler of \(endpoint)"
        case .queued where group.kind == .queuedStep: return "its turn in the step queue \(queue)"
        case .queued: return group.kind == .admission ? name : "a worker of \(queue)"
        case .workflowTask: return isSwift ? "its code" : "its workflow task"
        case .activity:
            let awaited = wait?.awaitedByWorker ?? ""
            return "activity \(name)" + (awaited.isEmpty ? "" : ", whose worker waits for \(awaited)")
        case .paused: return "paused activity \(name)"
        case .workflowPaused:
            let reason = wait?.message.split(whereSeparator: \.isNewline).first.map { Self.short(String($0)) }
            return "the end of its pause" + (reason.map { ": \"\($0)\"" } ?? "")
        case .key: return "its key"
        case .child: return other.phrase
        case .timer where wait?.attempt ?? 0 > 0: return "the next attempt of step \"\(name)\""
        case .timer: return name.isEmpty ? "a timer" : "timer \"\(name)\""
        case .delayedStart: return "its start time"
        default: return name.isEmpty ? "a signal" : "signal \(name)"
        }
    }

    var remedy: String {
        switch reason {
        case .noWorker where isPinned:
            return "Start a worker of this version, or move the workflows with 'raftoral deployment pin'."
        case .noWorker where unpolledVersion != nil:
            return "Start such a worker, or choose a version that has workers with 'raftoral deployment set-current'."
        case .noWorker:
            let move =
                group.kind == .queuedActivity && !isStandalone
                ? " If a deploy has dropped the queue, move its steps to the queue that the code now names." : ""
            let start = "Start a worker for this queue. If one runs, check its address, namespace and role." + move
            return similarQueue == nil
                ? start
                : "If the name is a mistake, correct it and start these \(isStandalone ? "activities" : "workflows") again. "
                    + start
        case .workflowTaskFails: return remedyForCode
        case .stepBlocked: return wait?.message ?? ""
        case .stepPaused where Self.mistakes.contains(group.cause):
            return "The same code would pause again. Deploy the change that the error names, and then retry the step."
        case .stepPaused:
            return
                "Fix what the step depends on, and retry it. Or complete it with a result. Fail it only if it has not acted, and is no compensation."
                + Self.codecAdvice
        case .stepInDoubt where group.cause == StepPause.unstorableType:
            return "Complete it with its result. If it uses its idempotency key, you can fix the cause and retry it."
                + Self.codecAdvice
        case .stepInDoubt:
            return "Find out whether each has acted. If so, complete it with its result. If not, retry it or fail it."
                + Self.codecAdvice
        case .stepOverdue:
            return "If the body hangs, \(isOnNode ? "restart that node" : "end that worker's process"). "
                + "The attempt then ends with its lease. Give the body's calls timeouts of their own."
        case .activityFails where group.cause == Wait.notBegun:
            return "Deploy the code that these runs need. \(Self.eitherWay) No attempt is used up meanwhile."
        case .activityFails where isSwift: return "Fix what the step depends on. It is retried automatically."
        case .activityFails:
            return group.cause == Wait.unknownType
                ? "Register the activity with the workers of \(queue), or correct its name \(isStandalone ? "where it is started" : "in the workflow")."
                : "Fix the activity or what it depends on. It is retried automatically, unless you pause it."
        case .backlog where areWritesSlow:
            return
                "Check the nodes' disks and network first. Check the workers if the backlog outlasts the slow writes."
        case .backlog:
            return isBusy
                ? "If its workers are busy, add workers or slots. If they are gone, start them again."
                : "Add workers, or let each execute more tasks at once."
        case .operationFails: return "Fix the handler or what it depends on. The operation is retried automatically."
        case .noHandler:
            return "Start or add workers for its target, which 'raftoral endpoint list' shows, or correct the target."
        case .messageLimit:
            return
                "Raise the limit with 'raftoral namespace update', or cancel these workflows. Change their code to continue as new before it reaches the limit."
        case .timedOut: return ofTimeout.remedy + " Terminating a run skips its remaining compensations."
        case .historyFull:
            return
                "Raise the limit with 'raftoral namespace update NAME \((RunLimit(rawValue: group.cause) ?? .events).flag)'. "
                + "The runs continue at their next task or signal. Change their code to continue as new."
        case .held: return ofHold.remedy
        case .restored:
            return "Find out whether each has acted, and complete those that have with their results. "
                + "Then 'raftoral release' lets all the others begin."
        case .lost where group.cause == Wait.result:
            return
                "'raftoral activity lost' lists these attempts, and retries them. Otherwise they wait for their workers or timeouts, and a last attempt then pauses."
        case .lost where group.cause == Wait.parent:
            return
                "A parent that starts it again gets this child. Send the parent's lost signals again, or cancel the child."
        case .lost:
            return
                "Find out whether it has done its work. Then reset the workflow to before its start, or terminate the workflow."
        case .otherShard:
            return "Check the groups with 'raftoral group list', and the network between their leaders. "
                + (group.cause == Wait.parent
                    ? "If a group was recovered, terminate the child and repair its parent."
                    : "The receiver may also be held.")
        case .limit where isBehindDeadlock:
            return
                "The limit has a deadlock, so waiting may not help: raise it, or end the runs that 'raftoral status' names."
        case .limit:
            return "Wait, or raise the limit: 'raftoral limit list' and 'raftoral queue describe' show it."
        default: return ""
        }
    }

    private var ofTimeout: (cause: String, remedy: String) {
        switch group.cause {
        case Wait.pause: ("it is paused", "Use 'raftoral workflow unpause ID', so that it can compensate.")
        case Wait.step:
            ("it waits for step \(name)", "Wait if the step or the compensation is slow. If it hangs, end its worker.")
        case Wait.child: ("it waits for \(other.phrase)", "Find out why the child does not end.")
        default:
            (
                "its code has caught the cancellation, and waits",
                "Send what it waits for, or let the code end after a cancellation."
            )
        }
    }

    /// Of an overdue step, whose cause names the owner.
    private var isOnNode: Bool { isSwift && group.cause.allSatisfy(\.isNumber) }

    /// The type of the failure that our SDKs report for a step's result that the code cannot read.
    private static let unfitResult = "UnfitResult"
    /// The error of our SDKs for a call to the cluster, or to the store of large values.
    private static let failedCall = "CallError"
    /// The types of failure by which our SDKs pause a step for a mistake in its code.
    private static let mistakes = ["UnknownKey", "ChangedState", "ChangedArgument", "TransactionalStep", "UsageError"]
    /// The cause of an attempt whose worker has not renewed its lease.
    private static let lostLease = "heartbeat timeout"

    /// The node does not know whether the code that cannot take a run is newer or older than the code that could.
    private static let eitherWay = "After a deploy, roll back. After a rollback, deploy the newer code again."
    /// Begins the lines of code with which our runtimes end the message of a stall, if they have any.
    private static let linesHead = "One version of the code can finish the runs from before and after a deploy."

    /// The history has the marker of a patch that the code has not asked for.
    private var lacksPatch: Bool {
        wait?.message.includes(isSwift ? "\"\(SDKName.reservedPrefix)patch/" : " records the patch '") == true
    }

    private var remedyForChangedCode: String {
        let hasLines = wait?.message.includes(Self.linesHead) == true
        if lacksPatch {
            let remedy =
                "Old code has got a run of newer code, whose patch it lacks. Finish the deploy, or deploy the newer code again."
            return remedy + (hasLines ? " If a step was added before the patch, deploy the error's line for it." : "")
        }
        if hasLines {
            return "Deploy the line that the error gives for your change. "
                + "A rollback, or a patch without its step, stalls the runs that have passed the change since."
        }
        let remedy =
            "Deploy the code that last advanced these runs, and guard the change with a patch. Runs that have passed the change "
            + "without a patch need the changed code, so let one kind of runs end first."
        return isSwift
            ? remedy
            : remedy + " To keep the new code, 'raftoral workflow repair ID --dry-run' says whether a repair is safe."
    }

    private var remedyForCode: String {
        switch group.cause {
        case Wait.nonDeterminism: remedyForChangedCode
        case Wait.unknownType:
            isSwift
                ? "Start a node that registers the workflow, or a worker of the namespace that does. After a rename, give it `formerNames`."
                : "Register the type with the workers of \(queue). If the name is a mistake, terminate these workflows."
        case Wait.unknownFunction:
            "Deploy workers that have this function, or that list it among the former names of another. If it was removed on purpose, cancel these runs. "
                + "Those that have begun a step need the function back to end, or a termination."
        case Wait.unknownMethod, Wait.unfitInput:
            "Deploy code that can take them. \(Self.eitherWay) If the caller has made a mistake, cancel them."
        case Wait.unfitSignal:
            "Deploy the code that the signal needs. Discard the signal only if it is a mistake."
        case Wait.unfitState:
            "Deploy code that can read the stored state. \(Self.eitherWay) If the state is wrong, use 'raftoral object correct'."
        case Wait.timeout: "Look for workflow code that blocks, and check the workers' logs."
        case Self.unfitResult:
            "Deploy code that accepts the stored result. If an operator has given a wrong one, docs/operating/paused-steps.md "
                + "says when you can reset the workflow to before the step."
        case Wait.stoppedNode, Wait.stoppedWorkers:
            "Find the cause in that \(group.cause == Wait.stoppedNode ? "node" : "worker")'s output. Deploy a fix and use "
                + "'raftoral workflow resume ID', or terminate the workflow, which skips its compensations."
        case Wait.lostWorkers:
            "Start a worker that has the workflow, unless one runs. If that worker vanishes, too, the run stalls."
        case Wait.refusedCall:
            "Deploy a fix, or use 'raftoral workflow resume ID' if the cause has passed. To undo its work instead, cancel the workflow."
        case Wait.fullHistory:
            "Raise the limit in the nodes' 'limits.workflow', and let the code continue as new. To undo its work instead, cancel the workflow."
        case Wait.ambiguousCall:
            "Deploy the previous code, if that worked. Otherwise deploy code in which the calls that have run keep their names, "
                + "and the others get another name and ids."
        case Wait.olderSDK: "Start workers with the newer package raftoral. No attempt is used up meanwhile."
        case Wait.codec: "Give all nodes and workers the codec and its keys, and restart them."
        case Self.failedCall: "Do what the error says. The workflows then continue automatically."
        default: "Fix the code and deploy it. The workflows then continue automatically."
        }
    }
}
