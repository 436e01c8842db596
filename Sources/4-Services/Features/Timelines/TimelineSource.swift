import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralTemporalMessages

/// What a timeline needs of a run. It is a copy, so that another thread can read a long history.
struct TimelineSource: Sendable {
    let history: EventLog
    let runID: String
    let title: String
    let isRunning: Bool
    let isSwift: Bool
    let isFunction: Bool
    let isBatch: Bool
    let waitsForKey: Bool
    /// False for Swift runs, for functions of release 0.5, and for workflows on Temporal's SDKs.
    let recordsTakenSignals: Bool
    /// The events that the run's end has listed as unread, and those that it has passed to the next run.
    let unreadSignals: [Int64]
    let passedSignals: [Int64]
    /// Of a Swift run.
    let keys: StepKeys?
    /// The history has nothing about the attempts of an open step.
    let activities: [PendingActivity]
    /// The history has a Swift step only when it has ended.
    let openSwiftSteps: [(step: OpenStep, pause: SwiftPause?)]

    /// Precondition: the history is whole.
    init(_ run: Execution) {
        history = run.history
        runID = run.state.runID
        title = run.titleWithInput
        isRunning = run.isRunning
        isSwift = run.isSwiftWorkflow
        isBatch = RunTitle(run).isBatch
        isFunction = isSwift || run.sdk.isOfFunction || run.call.isOne
        waitsForKey = run.call.waitsForKey
        recordsTakenSignals = run.sdk.format > 0
        unreadSignals = run.unread.eventIDs
        passedSignals = run.unread.passedEventIDs
        keys = run.function.map(StepKeys.init)
        activities = run.activities.unfinished
        let pauses = Dictionary(run.swift.unfinishedPauses.map { ($0.position, $0) }) { first, _ in first }
        openSwiftSteps = run.swift.openSteps.map { ($0.view, pauses[$0.position]) }
    }
}

extension TimelineEntry {
    /// A step that a Swift run has recorded or announced.
    init(swiftStep name: String, _ call: CallMarks, _ status: TimelineStatus) {
        self.init(.step, ValueText.line(name), status)
        setStepID(call.id)
        isCompensation = call.traits.contains(.isCompensation)
    }

    mutating func setAttempt(_ number: Int) {
        attempt = UInt32(clamping: number)
        if number > 1 { add(note: "attempt \(number)") }
    }

    /// Takes what only the state of its run knows of an open step.
    mutating func follow(_ activity: PendingActivity) {
        activityID = activity.id
        setAttempt(Int(activity.attempt))
        setFailure(activity.lastFailure)
        if activity.isExhausted || activity.awaitsRelease {
            set(activity.isSingleAttempt ? .inDoubt : .paused)
        } else if activity.pause != nil {
            set(.paused)
        } else if activity.isStarted {
            set(.running)
            workMilliseconds = activity.startedMilliseconds
        } else if activity.attempt > 1 {
            set(.retrying)
        }
    }
}
