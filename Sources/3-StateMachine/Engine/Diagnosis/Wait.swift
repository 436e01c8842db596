import RaftoralEngineMessages
import RaftoralModel

/// The one thing that a running run waits for, as far as its state tells. Whether workers poll is known only to the leader.
package struct Wait: Sendable {
    /// Stored: the numbers must not change.
    package enum Kind: Int64, CaseIterable, Sendable {
        case queuedWorkflowTask, queuedActivity, admission, workflowTaskFails, activityFails
        case workflowTask, activity, paused, child, timer, delayedStart, signal
        case queuedOperation = 80, operationFails, operation
        case workflowPaused = 95
        case messageLimit = 150
        case held = 180
        case otherShard = 400, lost
        case stepPaused = 500, stepInDoubt, stepOverdue, stepBlocked
        case key = 600
        case timedOut = 700, historyFull
        case restored = 760
        case queuedStep = 860
        case queuedRun = 900

        /// Whether runs that wait for this are stuck, or become so with time.
        package var mayBeStuck: Bool {
            rawValue <= Self.activityFails.rawValue || self == .queuedOperation || self == .operationFails
                || self == .messageLimit || self == .held || self == .otherShard || self == .lost
                || self == .stepPaused || self == .stepInDoubt || self == .stepOverdue || self == .key
                || self == .timedOut || self == .historyFull || self == .restored || self == .stepBlocked
                || self == .queuedStep || self == .queuedRun
        }

        /// Whether a worker may be busy with an attempt of such a run.
        package var occupiesWorker: Bool { self == .activity || self == .stepOverdue || self == .stepBlocked }
    }

    package static let nonDeterminism = "non-determinism"
    package static let unknownType = "unknown type"
    package static let notBegun = "not begun"
    package static let olderSDK = "older SDK"
    package static let timeout = "timeout"
    package static let codec = "codec"
    package static let ambiguousCall = "ambiguous call"
    package static let unstorableValue = "unstorable value"
    package static let endlessLoop = "endless loop"
    package static let refusedCall = "refused call"
    package static let fullHistory = "full history"
    package static let stoppedNode = "stopped node"
    package static let stoppedWorkers = "stopped workers"
    package static let lostWorkers = "lost workers"
    package static let runningLimit = "running workflows"
    package static let result = "result"
    package static let parent = "parent"
    package static let message = "message"
    package static let pause = "pause"
    package static let step = "step"
    package static let child = "child"
    // The types of failure by which our SDKs stall a run. A colon and the name of the method or the signal may follow.
    package static let unknownFunction = "UnknownFunction"
    package static let unknownMethod = "UnknownMethod"
    package static let unfitInput = "UnfitInput"
    package static let unfitSignal = "UnfitSignal"
    package static let unfitState = "UnfitState"

    // Runs with the same values of these, and of the same type, are counted together.
    package var kind: Kind
    package var queue: String
    /// The activity that fails or needs an answer, the Nexus endpoint that fails or has not answered, or the method or
    /// the signal that stalls the run.
    package var failingActivity = ""
    /// One of the constants, the type of the failure, the version to which the run is pinned, the worker that has an
    /// overdue attempt, or what a worker waits for. Empty: it is not known.
    package var cause = ""

    /// 0: the state does not tell.
    package var sinceMilliseconds: Int64 = 0
    /// 0: no such time.
    package var untilMilliseconds: Int64 = 0
    /// The name of the activity, timer, child, signal or limit.
    package var name = ""
    package var activityID = ""
    package var message = ""
    package var attempt: Int32 = 0
    package var buildID = ""
    /// What the worker of the attempt itself waits for. `message` then has its advice.
    package var awaitedByWorker = ""
    /// The worker has paused the step for a mistake, so `message` says how to change the code.
    package var needsOtherCode = false

    /// What the SDKs for Python, .NET and Ruby, Go, Java and TypeScript say of a workflow or an activity that a worker lacks.
    private static let unknownTypeMessages = [
        "is not registered on", "unable to find workflow type", "unable to find activityType", "Unknown workflow type",
        "is not registered with a worker", "no such function is exported by the workflow bundle",
    ]

    package static func cause(ofStall reason: String) -> String {
        switch StallCause(reason: reason) {
        case .nonDeterminism: nonDeterminism
        case .codec: codec
        case .ambiguousCall: ambiguousCall
        case .value: unstorableValue
        case .endlessLoop: endlessLoop
        case .refusedCall: refusedCall
        case .fullHistory: fullHistory
        case .fatal: stoppedNode
        case .fatalToWorkers: stoppedWorkers
        case nil: ""
        }
    }

    static func cause(ofType type: String, _ message: String) -> String {
        unknownTypeMessages.contains(where: message.has) ? unknownType : type
    }
}

extension Execution {
    /// Returns nil for an ended run. What keeps the run from advancing comes before what it waits for as planned.
    /// - Parameter awaitedMessage: the signal or update that a function waits for, which only its history has.
    package func wait(awaitedMessage: String?) -> Wait? {
        isRunning ? ending.adjusted(plainWait(awaitedMessage: awaitedMessage)) : nil
    }

    private func plainWait(awaitedMessage: String?) -> Wait {
        let queue = state.request.taskQueue.name
        if let held = hold.current {
            return Wait(
                kind: .held, queue: queue, cause: "\(held.stage)", sinceMilliseconds: held.heldMilliseconds,
                message: held.problem)
        }
        if let pause = pause.current {
            return Wait(
                kind: .workflowPaused, queue: queue, sinceMilliseconds: pause.milliseconds, message: pause.reason)
        }
        if let wait = activities.waitForLostResult ?? sdk.wait(in: queue) { return wait }
        if let wait = room.wait(in: queue, awaitsMessage: false), pausedSteps.isEmpty { return wait }
        if let wait = trouble.wait(in: queue) ?? restored.wait { return wait }
        if let wait = state.parent?.waitOfForgottenChild(in: queue), pausedSteps.isEmpty { return wait }
        if waitsForLimit, let wanted = slot.own {
            return Wait(
                kind: .admission, queue: queue, cause: Wait.runningLimit, sinceMilliseconds: wanted.waitingMilliseconds,
                name: slot.awaitedLimit ?? "")
        }
        if call.waitsForKey, let place = call.place {
            return Wait(kind: .key, queue: queue, sinceMilliseconds: max(place.milliseconds, state.startedMilliseconds))
        }
        let operation = operations.open.isEmpty ? nil : operations.wait
        if let operation, operation.kind.mayBeStuck, workflowTask.phase == .idle,
            activities.wait?.kind.mayBeStuck != true
        {
            return operation
        }
        if let task = workflowTask.pending, !task.isStarted {
            return Wait(
                kind: .queuedWorkflowTask, queue: queue, cause: pinCause, sinceMilliseconds: task.scheduledMilliseconds)
        }
        if let wait = swift.waitForStepSlot, activities.wait?.kind.mayBeStuck != true { return wait }
        if var wait = activities.wait {
            if wait.kind == .queuedActivity || wait.kind == .activity { wait.cause = pinCause }
            return kind == .activity ? asActivity.adjusted(wait) : wait
        }
        if let task = workflowTask.pending {
            return Wait(kind: .workflowTask, queue: queue, sinceMilliseconds: task.startedMilliseconds)
        }
        if let wait = waitForOtherShard(in: queue) ?? Partners(of: self).waitForLost(in: queue) { return wait }
        if state.firstTaskMilliseconds > 0 {
            return Wait(kind: .delayedStart, queue: queue, untilMilliseconds: state.firstTaskMilliseconds)
        }
        if let wait = swift.waitForRetry { return wait }
        let timer = timers.open.min { $0.fireMilliseconds < $1.fireMilliseconds }
        if timer == nil, awaitedMessage != nil || !isSwiftWorkflow && operation == nil && children.open.isEmpty,
            let limit = state.reachedMessageLimit
        {
            return Wait(kind: .messageLimit, queue: queue, cause: limit.rawValue)
        }
        if let awaitedMessage {
            return Wait(
                kind: .signal, queue: queue, untilMilliseconds: timer?.fireMilliseconds ?? 0, name: awaitedMessage)
        }
        if let operation { return operation }
        if let child = children.open.first {
            return Wait(kind: .child, queue: queue, name: child.execution.workflowID)
        }
        if let timer { return Wait(kind: .timer, queue: queue, untilMilliseconds: timer.fireMilliseconds) }
        // The state does not tell since when a run waits that has had a worker. Queues serve such older runs first.
        if let function = state.function, function.owner.isQueue, function.epoch == 1 {
            return Wait(kind: .queuedRun, queue: queue, sinceMilliseconds: state.executionMilliseconds)
        }
        return room.wait(in: queue, awaitsMessage: true)
            ?? Wait(kind: isSwiftWorkflow ? .workflowTask : .signal, queue: queue)
    }

    /// Pinned runs wait for other workers than the rest of their queue.
    private var pinCause: String { version.current?.pin.label ?? "" }
}

extension Trouble {
    /// Nil unless the type of the failure names a method or a signal.
    var causeAndSubject: (cause: String, subject: String)? {
        let cause = [Wait.unknownMethod, Wait.unfitInput, Wait.unfitSignal].first {
            failureType.utf8.starts(with: "\($0):".utf8)
        }
        return cause.map { ($0, String(decoding: failureType.utf8.dropFirst($0.utf8.count + 1), as: UTF8.self)) }
    }

    var causeName: String {
        if isTimeout { return Wait.timeout }
        // Go's SDK reports some of them as panics.
        if cause == .nonDeterministicError || message.has("TMPRL1100") { return Wait.nonDeterminism }
        return cause.refusalName ?? Wait.cause(ofType: failureType, message)
    }
}

extension String {
    fileprivate func has(_ part: String) -> Bool {
        var rest = utf8.prefix(Trouble.messageStartByteCount)
        while !rest.isEmpty, !rest.starts(with: part.utf8) { rest = rest.dropFirst() }
        return !rest.isEmpty
    }
}
