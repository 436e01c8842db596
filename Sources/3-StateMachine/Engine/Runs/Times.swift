import RaftoralBase
import RaftoralModel
import RaftoralTemporalMessages

/// The shorter of two spans of which 0 stands for no limit.
func shorter(_ one: Int64, _ other: Int64) -> Int64 { one == 0 ? other : other == 0 ? one : min(one, other) }

// Events repeat the durations of requests. One beyond the range of protobuf's Duration would keep clients from writing the history as
// JSON, so it is shortened before it is proposed.

extension Optional<Temporal.Duration> {
    fileprivate var isTooLong: Bool {
        guard let span = self, span.seconds >= 0 else { return false }
        return span.seconds > Temporal.Duration.secondsMax || span.nanos > 999_999_999
    }

    fileprivate mutating func shorten() {
        if isTooLong { self = Temporal.Duration(milliseconds: milliseconds) }
    }
}

extension Temporal.RetryPolicy {
    /// The default of the longest wait is 100 times the first one.
    private var hasLongDefault: Bool {
        maximumInterval.milliseconds == 0 && initialInterval.milliseconds / 10 > Temporal.Duration.secondsMax
    }

    fileprivate var hasLongDurations: Bool { initialInterval.isTooLong || maximumInterval.isTooLong || hasLongDefault }

    package mutating func shortenDurations() {
        initialInterval.shorten()
        maximumInterval.shorten()
        if hasLongDefault { maximumInterval = Temporal.Duration(seconds: Temporal.Duration.secondsMax) }
    }
}

extension Temporal.StartWorkflowExecutionRequest {
    public mutating func shortenDurations() {
        // The first change copies the request.
        guard
            workflowExecutionTimeout.isTooLong || workflowRunTimeout.isTooLong || retryPolicy?.hasLongDurations == true
        else { return }
        workflowExecutionTimeout.shorten()
        workflowRunTimeout.shorten()
        retryPolicy?.shortenDurations()
    }
}

extension Temporal.Command {
    /// False if `shortenDurations` would change nothing, which saves the caller a copy of the command.
    package var hasLongDurations: Bool {
        switch attributes {
        case .startTimerCommandAttributes(let timer): timer.startToFireTimeout.isTooLong
        case .scheduleActivityTaskCommandAttributes(let activity): activity.retryPolicy?.hasLongDurations ?? false
        case .startChildWorkflowExecutionCommandAttributes, .continueAsNewWorkflowExecutionCommandAttributes: true
        default: false
        }
    }

    public mutating func shortenDurations() {
        switch attributes {
        case .startTimerCommandAttributes(var timer):
            timer.startToFireTimeout.shorten()
            attributes = .startTimerCommandAttributes(timer)
        case .scheduleActivityTaskCommandAttributes(var activity) where activity.retryPolicy != nil:
            activity.retryPolicy?.shortenDurations()
            attributes = .scheduleActivityTaskCommandAttributes(activity)
        case .startChildWorkflowExecutionCommandAttributes(var child):
            child.workflowExecutionTimeout.shorten()
            child.retryPolicy?.shortenDurations()
            attributes = .startChildWorkflowExecutionCommandAttributes(child)
        case .continueAsNewWorkflowExecutionCommandAttributes(var next):
            next.backoffStartInterval.shorten()
            next.retryPolicy?.shortenDurations()
            attributes = .continueAsNewWorkflowExecutionCommandAttributes(next)
        default: return
        }
    }
}
