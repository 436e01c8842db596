import RaftoralEngine
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTemporalMessages

/// A page of a history that is read backwards.
///
/// Temporal's page size counts batches of events, and the end of each workflow task begins a batch. A page here counts only these
/// ends, so it has at least as many events, as far as its bytes allow.
struct ReversePage {
    /// Workflow tasks on a page of a history that is read backwards, unless the caller asks for another number.
    static let taskCountDefault = 256

    private(set) var events: [UInt8] = []
    /// The event with which the next page begins; 0 after the last page.
    private(set) var next: Int64
    private(set) var hasCompletedTask = false

    init(of run: Execution, from last: Int64, taskCountMax: Int, byteCountMax: Int) {
        next = last
        var taskCount = 0
        while next >= 1, taskCount < taskCountMax, run.history.has(next) {
            let event =
                next > run.history.count
                ? run.page(from: next).events[...] : run.history.slice(from: next, through: next)
            if !events.isEmpty, events.count + event.count > byteCountMax { break }
            events.append(contentsOf: event)
            next -= 1
            let type = Self.type(of: event)
            if type == .workflowTaskCompleted { hasCompletedTask = true }
            if type == .workflowTaskCompleted || type == .workflowTaskFailed || type == .workflowTaskTimedOut {
                taskCount += 1
            }
        }
    }

    /// Reads `event_type` without decoding the event's payloads.
    private static func type(of history: ArraySlice<UInt8>) -> Temporal.EventType {
        var events = ProtobufFields(history)
        guard case (_, .bytes(let event))? = try? events.next() else { return .unspecified }
        var fields = ProtobufFields(event)
        while let (number, value) = try? fields.next() {
            if number == EventField.eventType, case .number(let type) = value {
                return .init(rawValue: Int32(truncatingIfNeeded: type))
            }
        }
        return .unspecified
    }
}

extension TemporalService {
    /// `temporal workflow reset --type LastWorkflowTask` asks for pages of this size, and resets to the newest task of the *last*
    /// page. Any page after the one with that task would make it repeat finished activities.
    private static let pageSizeOfResetCommand: Int32 = 250

    func reverseHistory(_ call: any ServiceCall, _ request: Temporal.GetWorkflowExecutionHistoryReverseRequest) {
        guard call.accept(request.execution) else { return }
        // A proxy may drop or replace the name of the client, so any call with this page size may be that command's.
        let mayBeForReset = request.maximumPageSize == Self.pageSizeOfResetCommand
        let isForReset = mayBeForReset && call.clientName == "temporal-cli"
        let asked = request.maximumPageSize > 0 ? Int(request.maximumPageSize) : ReversePage.taskCountDefault
        // The command line and the SDKs accept large answers, so nearly every history reaches them whole.
        let byteCountMax = mayBeForReset ? node.limits.largeMessageByteCountMax / 64 * 63 : Execution.pageByteCountMax
        workflows.read(for: call) { _ in
            find(request.execution, request.nextPageToken, call) { run, position in
                let last = request.nextPageToken.isEmpty ? run.lastingEventCount : min(position, run.lastingEventCount)
                func respond() {
                    let page = ReversePage(
                        of: run, from: last, taskCountMax: mayBeForReset ? .max : asked, byteCountMax: byteCountMax)
                    // A further page would mislead the command, and a shortened history any other caller.
                    guard isForReset || !mayBeForReset || page.next == 0 else {
                        return call.fail(
                            .failedPrecondition,
                            "the history of workflow '\(run.request.workflowID)' needs several pages, of which 'temporal "
                                + "workflow reset' would use the wrong one: reset with --event-id, let your proxy pass the "
                                + "header client-name on, or ask for another page size than \(Self.pageSizeOfResetCommand)"
                        )
                    }
                    let isLast = page.next == 0 || isForReset && page.hasCompletedTask
                    call.respond(
                        Temporal.GetWorkflowExecutionHistoryReverseResponse(
                            history: page.events, nextPageToken: isLast ? [] : run.position(page.next)))
                }
                guard !run.history.isWhole else { return respond() }
                runs.withEvents(of: run, from: last, byteCountMax: byteCountMax, isBackwards: true, for: call, respond)
            }
        }
    }
}
