import RaftoralAuditor
import RaftoralEngine
import RaftoralTemporalMessages

/// All answers and histories of a plan, in a form that is the same for one group and for shards.
///
/// A run id becomes the run's number within its workflow id. Times stay, because the clock stands while messages are delivered.
struct Transcript {
    private struct Line {
        let time: Int64
        let title: String
        let content: [UInt8]
        var peer: String?

        var text: String {
            let words = content.split { !(32..<127).contains($0) }.filter { $0.count > 1 }
            return "'\(([title] + words.map { String(decoding: $0, as: UTF8.self) }).joined(separator: " "))'"
        }
    }

    private static let runIDByteCount = 36

    private var chapters: [String: [Line]] = [:]
    private var names: [ArraySlice<UInt8>: [UInt8]] = [:]

    init(_ cluster: BareCluster) {
        let runs = cluster.workflowIDs.flatMap { id in
            (cluster.keys[id] ?? []).enumerated().map { (name: "\(id)#\($0 + 1)", run: cluster[$1]) }
        }
        for (name, run) in runs { names[Array(run.state.runID.utf8)[...]] = Array(name.utf8) }
        chapters["the answers"] = cluster.answers.map {
            Line(time: $0.time, title: "\($0.call):", content: naming(Array(Self.text(of: $0.result).utf8)))
        }
        for (name, run) in runs { chapters["run \(name)"] = Self.ordered(Run(run).events.compactMap(line)) }
    }

    /// Describes the earliest difference; nil if there is none.
    func difference(from oneGroup: Transcript) -> String? {
        let differences = Set(chapters.keys).union(oneGroup.chapters.keys).sorted().compactMap {
            name -> (time: Int64, text: String)? in
            let (own, other) = (chapters[name] ?? [], oneGroup.chapters[name] ?? [])
            let count = zip(own, other).prefix {
                ($0.time, $0.title) == ($1.time, $1.title) && $0.content == $1.content
            }
            .count
            let lines = [own.dropFirst(count).first, other.dropFirst(count).first]
            guard let time = lines.compactMap({ $0?.time }).min() else { return nil }
            let texts = lines.map { $0.map { "\($0.text)\($0.time > time ? " later" : "")" } ?? "nothing" }
            let place = count > 0 ? "after \(own[count - 1].text)" : "at first"
            return (time, "in \(name), \(place), shards have \(texts[0]), and one group has \(texts[1])")
        }
        return differences.min { $0.time < $1.time }?.text
    }

    /// Leaves out log indexes and tokens, which no caller can interpret.
    private static func text(of result: ExecutionResult) -> String {
        switch result {
        case .started(_, let runID, let isNew, _): "\(isNew ? "started" : "found") \(runID)"
        case .task: "a task"
        case .completed(_, let activities, _): "completed with \(activities.count) activities"
        case .done: "done"
        case .heartbeat(let isCancelRequested, _, _): isCancelRequested ? "cancel" : "continue"
        default: "\(result)"
        }
    }

    private func line(_ event: Temporal.HistoryEvent) -> Line? {
        guard let attributes = event.attributes?.comparable else { return nil }
        return Line(
            time: event.eventTime?.milliseconds ?? 0, title: "\(event.eventType)",
            content: naming(Temporal.HistoryEvent(attributes: attributes).encoded()), peer: attributes.peer)
    }

    /// Messages between different pairs of workflows can overtake each other. So adjacent answers of one moment are sorted by their
    /// peers. Those of one peer keep their order.
    private static func ordered(_ lines: [Line]) -> [Line] {
        var lines = lines
        for end in lines.indices {
            var place = end
            while place > 0, let peer = lines[place].peer, let earlier = lines[place - 1].peer, peer < earlier,
                lines[place].time == lines[place - 1].time
            {
                lines.swapAt(place, place - 1)
                place -= 1
            }
        }
        return lines
    }

    /// Replaces each run id by the name of its run.
    private func naming(_ bytes: [UInt8]) -> [UInt8] {
        var (result, place) = (bytes, bytes.count - Self.runIDByteCount)
        while place >= 0 {
            let range = place..<place + Self.runIDByteCount
            if bytes[place + 8] == UInt8(ascii: "-"), let name = names[bytes[range]] { result[range] = name[...] }
            place -= 1
        }
        return result
    }
}

extension Temporal.HistoryEvent.Attributes {
    /// Without what may rightly differ. The first answer from any shard schedules a task, so that event has no fixed id.
    fileprivate var comparable: Self? {
        switch self {
        case .workflowTaskScheduledEventAttributes, .workflowTaskStartedEventAttributes: return nil
        case .workflowTaskCompletedEventAttributes(var task):
            task.scheduledEventID = 0
            return .workflowTaskCompletedEventAttributes(task)
        case .workflowTaskFailedEventAttributes(var task):
            task.scheduledEventID = 0
            return .workflowTaskFailedEventAttributes(task)
        // The request id of an eager start is a log index.
        case .activityTaskStartedEventAttributes(var attempt):
            attempt.requestID = ""
            return .activityTaskStartedEventAttributes(attempt)
        // The id of the event that has recorded a child's start depends on the order of the answers.
        case .childWorkflowExecutionCompletedEventAttributes(var end):
            end.startedEventID = 0
            return .childWorkflowExecutionCompletedEventAttributes(end)
        case .childWorkflowExecutionFailedEventAttributes(var end):
            end.startedEventID = 0
            return .childWorkflowExecutionFailedEventAttributes(end)
        case .childWorkflowExecutionCanceledEventAttributes(var end):
            end.startedEventID = 0
            return .childWorkflowExecutionCanceledEventAttributes(end)
        case .childWorkflowExecutionTimedOutEventAttributes(var end):
            end.startedEventID = 0
            return .childWorkflowExecutionTimedOutEventAttributes(end)
        case .childWorkflowExecutionTerminatedEventAttributes(var end):
            end.startedEventID = 0
            return .childWorkflowExecutionTerminatedEventAttributes(end)
        default: return self
        }
    }

    /// The other workflow, if the event answers a message or reports a child.
    fileprivate var peer: String? {
        switch self {
        case .externalWorkflowExecutionSignaledEventAttributes(let event): event.workflowExecution?.workflowID
        case .signalExternalWorkflowExecutionFailedEventAttributes(let event): event.workflowExecution?.workflowID
        case .externalWorkflowExecutionCancelRequestedEventAttributes(let event): event.workflowExecution?.workflowID
        case .requestCancelExternalWorkflowExecutionFailedEventAttributes(let event):
            event.workflowExecution?.workflowID
        case .childWorkflowExecutionStartedEventAttributes(let event): event.workflowExecution?.workflowID
        case .childWorkflowExecutionCompletedEventAttributes(let event): event.workflowExecution?.workflowID
        case .childWorkflowExecutionFailedEventAttributes(let event): event.workflowExecution?.workflowID
        case .childWorkflowExecutionCanceledEventAttributes(let event): event.workflowExecution?.workflowID
        case .childWorkflowExecutionTimedOutEventAttributes(let event): event.workflowExecution?.workflowID
        case .childWorkflowExecutionTerminatedEventAttributes(let event): event.workflowExecution?.workflowID
        case .startChildWorkflowExecutionFailedEventAttributes(let event): event.workflowID
        default: nil
        }
    }
}
