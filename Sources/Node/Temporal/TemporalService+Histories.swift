import RaftoralBase
import RaftoralEngine
import RaftoralTemporalMessages
import RaftoralTransport

// Reading histories: page by page, and waiting for what comes next. This is how clients wait for results.
extension TemporalService {
    /// After this time a reader who waits gets an empty page and asks again.
    private static let longPoll = Nanoseconds.seconds(20)

    func getWorkflowExecutionHistory(
        _ call: any ServiceCall, _ request: Temporal.GetWorkflowExecutionHistoryRequest
    ) {
        guard check(request.namespace, call) else { return }
        read(for: call) { machine in
            find(request.execution, request.nextPageToken, machine, call) { run, first in
                if let answer = page(request, run, first, call) { return call.respond(answer) }
                wait(for: run, first, request, call)
            }
        }
    }

    /// Gives `body` the run, and the event with which the reader continues.
    private func find(
        _ execution: Temporal.WorkflowExecution?, _ token: [UInt8], _ machine: ExecutionMachine,
        _ call: any ServiceCall, _ body: @escaping (_ run: Execution, _ first: Int64) -> Void
    ) {
        guard !token.isEmpty else { return find(execution, machine, call) { body($0, 1) } }
        guard let position = try? HistoryPosition(decoding: token) else {
            return call.fail(.invalidArgument, "next_page_token is not one that this cluster gave")
        }
        if let run = machine.run(position.run) { return body(run, position.nextEventID) }
        find(.index(position.run), call) { body($0, position.nextEventID) }
    }

    /// Nil: there is nothing yet, and the reader waits.
    private func page(
        _ request: Temporal.GetWorkflowExecutionHistoryRequest, _ run: Execution, _ first: Int64,
        _ call: any ServiceCall
    ) -> Temporal.GetWorkflowExecutionHistoryResponse? {
        if request.historyEventFilterType == .closeEvent {
            if run.isRunning { return request.waitNewEvent ? nil : Temporal.GetWorkflowExecutionHistoryResponse() }
            return Temporal.GetWorkflowExecutionHistoryResponse(
                history: run.closeEvent(followsRuns: call.supports("follows-next-run-id")))
        }
        // Who waits gets no events that may yet get other ids.
        if request.waitNewEvent, run.isRunning, first > run.history.count { return nil }
        let countMax = request.maximumPageSize > 0 ? Int(request.maximumPageSize) : Execution.pageEventCountMax
        let page = run.page(from: first, countMax: countMax, storedOnly: request.waitNewEvent)
        var next = page.next
        // On an open run the reader may continue to wait.
        if next == nil, request.waitNewEvent, run.isRunning { next = run.history.count + 1 }
        return Temporal.GetWorkflowExecutionHistoryResponse(history: page.events, nextPageToken: run.position(next))
    }

    private func wait(
        for run: Execution, _ first: Int64, _ request: Temporal.GetWorkflowExecutionHistoryRequest,
        _ call: any ServiceCall
    ) {
        guard !call.isCancelled else { return }
        guard node.runWaiters.count < node.limits.node.pendingResultCountMax else {
            return call.fail(.resourceExhausted, "too many calls wait for events: try again later")
        }
        let index = run.id.index
        var timer: (any ScheduledTimer)?
        let key = node.runWaiters.add(index) { [group] _ in
            guard let run = group.executions?.run(index) else {
                timer?.cancel()
                call.fail(.notFound, "the run ended and is not remembered any more")
                return true
            }
            guard let answer = page(request, run, first, call) else { return false }
            timer?.cancel()
            call.respond(answer)
            return true
        }
        let now = node.environment.clock.now
        let left = call.deadline.map { $0 - min($0, now) } ?? .max
        let patience = min(Self.longPoll, left / 4 * 3)
        timer = node.environment.clock.schedule(after: patience) { [weak node] in
            node?.runWaiters.remove(key, index)
            call.respond(
                Temporal.GetWorkflowExecutionHistoryResponse(
                    nextPageToken: HistoryPosition(run: index, nextEventID: first).encoded()))
        }
        call.onCancel = { [weak node] in
            timer?.cancel()
            node?.runWaiters.remove(key, index)
        }
    }

    func getWorkflowExecutionHistoryReverse(
        _ call: any ServiceCall, _ request: Temporal.GetWorkflowExecutionHistoryReverseRequest
    ) {
        guard check(request.namespace, call) else { return }
        read(for: call) { machine in
            find(request.execution, request.nextPageToken, machine, call) { run, position in
                let last = request.nextPageToken.isEmpty ? run.history.count : min(max(position, 0), run.history.count)
                let (events, next) = run.reversePage(from: last, countMax: Int64(request.maximumPageSize))
                call.respond(
                    Temporal.GetWorkflowExecutionHistoryReverseResponse(
                        history: events, nextPageToken: next > 0 ? run.position(next) : []))
            }
        }
    }
}

extension Execution {
    /// Events from `last` back to the first one, and the id of the one before them.
    fileprivate func reversePage(from last: Int64, countMax: Int64) -> (events: [UInt8], next: Int64) {
        let first = max(1, last - (countMax > 0 ? countMax : 256) + 1)
        var events: [UInt8] = []
        var next = last
        while next >= first {
            let event = history.slice(from: next, through: next)
            if !events.isEmpty, events.count + event.count > Self.pageByteCountMax { break }
            events.append(contentsOf: event)
            next -= 1
        }
        return (events, next)
    }
}
