import RaftoralEngineMessages

// The node that answers a reader makes the pages of a history from its own state.
extension Execution {
    /// One page of a history. It fits into a message that every client accepts.
    public static let pageByteCountMax = 2 << 20

    /// Events on a page of a history, unless the caller asks for another number.
    public static let pageEventCountMax = 4_096

    /// A page of the history from `first` on, with the events of the pending task that are not stored yet. `next` is nil after
    /// the last one.
    public func page(
        from first: Int64, countMax: Int = pageEventCountMax, storedOnly: Bool = false, beside otherByteCount: Int = 0
    ) -> (events: [UInt8], next: Int64?) {
        let first = max(1, first)
        let byteCountMax = min(Self.pageByteCountMax, Validation.answerByteCountMax - otherByteCount)
        // The spare room usually holds the events of the pending task.
        var page = history.page(from: first, countMax: countMax, byteCountMax: byteCountMax, spareByteCount: 256)
        guard page.last >= history.count else { return (page.bytes, page.last + 1) }
        if !storedOnly { workflowTask.appendUnstoredEvents(from: first, to: &page.bytes) }
        return (page.bytes, nil)
    }

    /// The event for a client that awaits the result. One that follows only ContinuedAsNew gets that event, as Temporal's server
    /// does it: the end of this run is not the end of the chain.
    public func closeEvent(followsRuns: Bool) -> [UInt8] {
        guard !followsRuns, mayBeFollowed, state.status != .continuedAsNew, var event = history.event(history.count),
            let next = event.attributes?.nextRunID
        else {
            return Array(history.slice(from: history.count, through: history.count))
        }
        event.eventType = .workflowExecutionContinuedAsNew
        event.attributes = .workflowExecutionContinuedAsNew(newExecutionRunID: next)
        var bytes: [UInt8] = []
        EventLog.append(event, to: &bytes)
        return bytes
    }

    /// Whether its end may have begun another run.
    private var mayBeFollowed: Bool { request.retryPolicy != nil || !request.cronSchedule.isEmpty }

    /// The count includes the events of the pending task that are not in the history yet.
    public var visibleEventCount: Int64 {
        history.count + (workflowTask.pending?.isTransient == true ? 1 : 0) + (workflowTask.isStarted ? 1 : 0)
    }

    public func position(_ next: Int64?) -> [UInt8] {
        next.map { HistoryPosition(run: id.index, nextEventID: $0).encoded() } ?? []
    }
}
