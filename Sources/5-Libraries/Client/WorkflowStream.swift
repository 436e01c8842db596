import RaftoralBase
import RaftoralCoreMessages
import RaftoralCoreTemporalMessages
import RaftoralProtobuf
import RaftoralRuntime
import RaftoralTransport

/// One element of the stream of a workflow.
public struct StreamChunk<Value: Sendable>: Sendable {
    public enum Content: Sendable {
        /// The step has emitted it.
        case value(Value)
        /// The step runs again, or a reset has dropped it: discard its earlier values.
        case restart
        /// Further values of the step are left out. The step continues.
        case truncated
    }

    public let content: Content
    /// Tells the steps apart. Names repeat after continue-as-new, so it ends with `@2` in the second run that a reader sees, and so on.
    public let step: String
    /// Pass it as `after` to resume behind this chunk, in any process and language.
    public let cursor: String
}

extension StreamChunk.Content: Equatable where Value: Equatable {}
extension StreamChunk: Equatable where Value: Equatable {}

extension WorkflowHandle {
    /// What the steps of the workflow emit, in any language: from the beginning of this run, until the workflow ends.
    ///
    /// ```swift
    /// for try await chunk in run.stream(of: String.self) {
    ///     if case .value(let token) = chunk.content { print(token, terminator: "") }
    /// }
    /// ```
    ///
    /// It follows continue-as-new and resets, and outlasts the loss of a node. It throws `unreadable` for a value of another type.
    /// - Parameter cursor: of the last chunk that the caller has.
    public func stream<Value: Decodable & Sendable>(of type: Value.Type, after cursor: String? = nil)
        -> WorkflowStream<Value>
    {
        WorkflowStream(client: client, workflowID: workflowID, runID: runID, cursor: cursor)
    }
}

extension StartedWorkflow {
    /// As `WorkflowHandle.stream(of:after:)`.
    public func stream<Value: Decodable & Sendable>(of type: Value.Type, after cursor: String? = nil)
        -> WorkflowStream<Value>
    {
        handle.stream(of: type, after: cursor)
    }
}

/// What the steps of a workflow emit: `for try await chunk in run.stream(of: String.self)`.
public struct WorkflowStream<Value: Decodable & Sendable>: AsyncSequence, Sendable {
    public typealias Element = StreamChunk<Value>
    public typealias Failure = WorkflowCallError

    fileprivate let client: any WorkflowClient
    fileprivate let workflowID: String
    fileprivate let runID: RunID?
    fileprivate let cursor: String?

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(stream: self) }

    public struct AsyncIterator: AsyncIteratorProtocol {
        private let stream: WorkflowStream
        /// Nil before the first call. Its run is empty at the end.
        private var position: StreamPosition?
        private var reader = StreamReader()
        private var chunks: Deque<Element> = []
        /// Of the last page, as far as they are not read.
        private var events: Deque<NumberedFields> = []
        private var lastEvent: NumberedFields?
        /// Nil: the run's last page has come.
        private var token: [UInt8]? = []
        private var rewindCount = 0
        private var incompleteStep: UTF8Key?

        fileprivate init(stream: WorkflowStream) { self.stream = stream }

        public mutating func next() async throws(WorkflowCallError) -> Element? {
            while chunks.isEmpty {
                guard let position else {
                    self.position = try await stream.firstPosition()
                    continue
                }
                if position.runID.isEmpty {
                    // Only now, because a retry may replace the attempt, and the values of other steps must stay readable.
                    guard let step = incompleteStep.take() else { return nil }
                    let problem = "the history of '\(stream.workflowID)' lacks values that \(step.text) has emitted"
                    throw .call(GRPCStatus(.dataLoss, "\(problem): use the run's result"))
                } else if let event = events.popFirst() {
                    lastEvent = event
                    try add(reader.read(event), of: event, after: position)
                } else if let token {
                    try await readPage(token, after: position)
                } else {
                    try await leaveRun(at: position)
                }
            }
            return chunks.popFirst()
        }

        private mutating func add(
            _ parts: [StreamReader.Part], of event: NumberedFields, after position: StreamPosition
        )
            throws(WorkflowCallError)
        {
            let (id, time) = (event.eventID, event.eventMilliseconds)
            // After a restore or a promotion, other events get the ids of the lost ones.
            if id == position.eventID, position.time ?? time != time { throw position.lost }
            guard id >= position.eventID else { return }
            for part in parts {
                var contents: [Element.Content] = []
                switch part.content {
                case .restart: contents = [.restart]
                case .truncated: contents = [.truncated]
                case .values(let batch):
                    let name = "the values that \(part.step.text) has emitted"
                    contents = try stream.client.decode([Value].self, batch, name).map { .value($0) }
                }
                for (offset, content) in contents.enumerated()
                where (id, part.index + offset) > (position.eventID, position.index) {
                    chunks.append(position.chunk(content, of: part.step, at: "\(id):\(part.index + offset):\(time)"))
                }
            }
        }

        private mutating func readPage(_ token: [UInt8], after position: StreamPosition) async throws(WorkflowCallError)
        {
            do {
                let page = try await stream.page(of: position.runID, token)
                for event in page.events { events.append(event) }
                self.token = page.token
            } catch {
                // This is how a node refuses a page behind events that the cluster has lost.
                guard case .call(let status) = error, status.code == .failedPrecondition, !token.isEmpty,
                    rewindCount < StreamPosition.rewindCountMax
                else { throw error }
                rewindCount += 1
                guard lastEvent?.eventID ?? 0 >= position.eventID else { return begin(position) }
                // No history tells which of these chunks are still to come, so all cursors but the last fit no event.
                let steps = reader.shown.ordered()
                for step in steps {
                    chunks.append(position.chunk(.restart, of: step, at: step == steps.last ? "0:0" : "1:0:0"))
                }
                begin(StreamPosition(runID: position.runID, runNumber: position.runNumber))
            }
        }

        private mutating func leaveRun(at position: StreamPosition) async throws(WorkflowCallError) {
            guard let last = lastEvent, last.eventID >= position.eventID else { throw position.lost }
            if last.nextRunID.isEmpty, !last.has(EventField.workflowExecutionCompletedEventAttributes) {
                let ended = try await stream.describe(position.runID)
                if !ended.resetRunUUID.isEmpty {
                    // A Swift run has no event that says where its reset begins, so it is read anew.
                    let (kept, eventID) =
                        ended.summary.taskQueue.isEmpty ? ([], 0) : try await stream.inherited(by: ended.resetRunUUID)
                    try add(reader.restart(reader.shown.subtracting(kept)), of: last, after: position)
                    return begin(
                        StreamPosition(runID: ended.resetRunUUID, runNumber: position.runNumber, eventID: eventID))
                }
            }
            incompleteStep = incompleteStep ?? reader.incompleteStep
            begin(StreamPosition(runID: last.nextRunID, runNumber: position.runNumber &+ 1))
        }

        private mutating func begin(_ position: StreamPosition) {
            self.position = position
            reader = StreamReader()
            lastEvent = nil
            token = []
        }
    }
}

// The calls of a reader.
extension WorkflowStream {
    fileprivate func firstPosition() async throws(WorkflowCallError) -> StreamPosition {
        guard let cursor else { return StreamPosition(runID: try await describe("", runID).summary.runUUID) }
        guard var position = StreamPosition(cursor) else {
            let remedy = "pass the cursor of a chunk from this stream"
            throw .call(GRPCStatus(.invalidArgument, "'\(shortened(cursor))' is not a valid cursor: \(remedy)"))
        }
        let run = try await describe(position.runID)
        position.runID = run.summary.runUUID
        // Nodes of release 0.6 do not say it.
        if run.eventCount > 0, run.eventCount < position.eventID { throw position.lost }
        return position
    }

    fileprivate func describe(_ uuid: String, _ run: RunID? = nil) async throws(WorkflowCallError)
        -> DescribeWorkflowResponse
    {
        try await client.describeWorkflow(
            DescribeWorkflowRequest(workflowID: workflowID, runID: run, pageByteCount: 1, runUUID: uuid))
    }

    /// Waits for events. The token is nil after the last page.
    fileprivate func page(of run: String, _ token: [UInt8]) async throws(WorkflowCallError)
        -> (events: [NumberedFields], token: [UInt8]?)
    {
        let request = Temporal.GetWorkflowExecutionHistoryRequest(
            namespace: client.namespaceName, execution: .init(workflowID: workflowID, runID: run), nextPageToken: token,
            waitNewEvent: true)
        var failureCount = 0
        while true {
            do throws(WorkflowCallError) {
                let page = try await waitingForRun { () throws(WorkflowCallError) in
                    try await client.send(request, kind: .read)
                }
                let events = NumberedFields(page.history[...]).parts(HistoryField.events)
                return (events, page.nextPageToken.isEmpty ? nil : page.nextPageToken)
            } catch {
                // A wait uses most of the time of its call, which leaves little for an election.
                failureCount += 1
                guard case .call(let status) = error, [.unavailable, .deadlineExceeded].contains(status.code),
                    failureCount < StreamPosition.pageAttemptCountMax
                else { throw error }
            }
        }
    }

    /// The steps whose outcomes a reset has kept, and the event with which the new run's own part begins.
    fileprivate func inherited(by run: String) async throws(WorkflowCallError) -> (Set<UTF8Key>, UInt64) {
        var reader = StreamReader()
        var next: [UInt8]? = []
        while let token = next {
            let page = try await page(of: run, token)
            for event in page.events {
                if reader.resetting == run, event.has(EventField.workflowTaskScheduledEventAttributes) {
                    return (reader.endedSteps, event.eventID)
                }
                _ = reader.read(event)
            }
            next = page.token
        }
        return ([], 0)
    }
}

/// Behind which part of which event a reader begins with a run.
private struct StreamPosition {
    /// How often a Swift reader of a stream starts again because the cluster has lost what it had read. Then it gets the error.
    static let rewindCountMax = 10
    /// The calls that a Swift reader of a stream makes for one page. Then it gets the error.
    static let pageAttemptCountMax = 3

    var runID: String
    var runNumber: UInt64 = 1
    var eventID: UInt64 = 0
    var index = Int.max
    var time: UInt64?

    var lost: WorkflowCallError {
        let problem = "a restore or a promotion has lost the cursor's part of the run \(runID)"
        return .call(GRPCStatus(.dataLoss, "\(problem): drop all values, and read the stream without `after`"))
    }

    func chunk<Value>(_ content: StreamChunk<Value>.Content, of step: UTF8Key, at place: String) -> StreamChunk<Value> {
        let suffix = runNumber > 1 ? "@\(runNumber)" : ""
        return StreamChunk(content: content, step: step.text + suffix, cursor: "\(runID):\(place)\(suffix)")
    }
}

extension StreamPosition {
    /// `RUN:EVENT:INDEX[:TIME][@NUMBER]`.
    init?(_ cursor: String) {
        let halves = cursor.split(separator: "@", omittingEmptySubsequences: false)
        let fields = halves[0].split(separator: ":", omittingEmptySubsequences: false)
        let numbers = fields.dropFirst().compactMap { UInt64($0) }
        guard halves.count <= 2, (3...4).contains(fields.count), numbers.count == fields.count - 1,
            let runNumber = halves.count == 2 ? UInt64(halves[1]) : 1
        else { return nil }
        self.init(
            runID: String(fields[0]), runNumber: runNumber, eventID: numbers[0], index: Int(clamping: numbers[1]),
            time: numbers.count == 3 ? numbers[2] : nil)
    }
}
