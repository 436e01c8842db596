import RaftoralBase
import RaftoralCoreMessages

/// What a worker has to know of a run besides its `WorkflowRun`.
package struct RunConditions: Equatable, Sendable {
    /// Of the run's history.
    package var eventCount: Int64
    package var isFrozen: Bool
    package var awaitsRelease: Bool
    package var isAlone: Bool
    /// No former owner has given the code a record of a later entry. 0: not known.
    package var executedIndex: LogIndex

    package init(
        eventCount: Int64 = 0, isFrozen: Bool = false, awaitsRelease: Bool = false, isAlone: Bool = false,
        executedIndex: LogIndex = 0
    ) {
        self.eventCount = eventCount
        self.isFrozen = isFrozen
        self.awaitsRelease = awaitsRelease
        self.isAlone = isAlone
        self.executedIndex = executedIndex
    }
}

/// The node's end of a mirror: it knows what one worker has got of one run, and makes the next `RunDelta`.
///
/// Each delta has to reach the `RunMirror`, once and in order. After any doubt, a new feed sends the whole run. A run has one feed at a
/// time, so drop that of a former owner. A delta costs what has changed, and a look at the run's pauses and open steps.
package final class RunFeed {
    /// What each part of a delta counts for besides its texts and values.
    private static let allowanceByteCount = 96

    /// The positions whose records are new, or have ended their waits.
    var unsentPositions = ChunkedSortedSet<UInt32>()
    private var epoch: Epoch = 0
    private var sentArrival = 0
    private var sentUpdates: Set<LogIndex> = []
    private var sentPauses: [UInt32: StepPause] = [:]
    private var sentSteps: [UInt32: OpenStep] = [:]
    private var sentHead: RunHead?

    package init() {}

    /// The first delta begins the whole run. So does the first of a new epoch, and after the node has read the run from its store.
    /// - Parameter budget: bytes, less those of the delta. Its last part may overdraw it, and each delta has at least one part.
    package func next(of run: WorkflowRun, _ conditions: RunConditions, budget: inout Int) -> RunDelta {
        var delta = RunDelta(run: run.id, eventCount: conditions.eventCount, byteCount: Int64(run.byteCount))
        var page = Page(budget: budget - Self.allowanceByteCount)
        if run.feed !== self || run.epoch != epoch {
            restart(run)
            delta.beginning = RunBeginning(run)
            let valueByteCount = run.input.byteCount + run.objects.byteCount
            _ = page.takes(valueByteCount + run.keyOrigins.reduce(1_024) { $0 + 64 + 8 * $1.keyNumbers.count })
        }
        while let position = unsentPositions.first {
            if let record = run.record(at: position) {
                guard page.takes(record.byteCount) else { break }
                delta.records.append(MirroredRecord(record, run.inbox))
            }
            unsentPositions.remove(position)
        }
        for message in run.inbox.messages(after: sentArrival) {
            guard page.takes(message.byteCount) else { break }
            delta.messages.append(MirroredMessage(message))
            sentArrival = message.arrival
        }
        for update in run.admittedUpdates where !sentUpdates.contains(update.index) {
            guard page.takes(update.name.utf8.count + update.value.byteCount) else { break }
            delta.updates.append(MirroredUpdate(index: update.index, name: update.name, value: update.value))
            sentUpdates.insert(update.index)
        }
        delta.endedPauses = Self.update(&sentPauses, to: run.pauses) { position, pause in
            guard page.takes(pause.name.utf8.count + pause.failure.utf8.count) else { return false }
            delta.pauses.append(MirroredPause(pause, at: position))
            return true
        }
        delta.closedSteps = Self.update(&sentSteps, to: run.openSteps) { position, step in
            let optionalByteCount = (step.slot?.queue.utf8.count ?? 0) + (step.failure?.message.utf8.count ?? 0)
            guard page.takes(step.name.utf8.count + step.call.id.utf8.count + optionalByteCount) else { return false }
            delta.openSteps.append(MirroredStep(step, at: position))
            return true
        }
        budget = page.budget
        delta.hasMore = page.hasRefused
        guard !delta.hasMore else { return delta }
        let head = RunHead(run, conditions)
        if head != sentHead {
            delta.head = head
            sentHead = head
            sentUpdates = Set(head.admitted)
            budget -= head.stalled.utf8.count + head.cancelReason.utf8.count
        }
        return delta
    }

    private func restart(_ run: WorkflowRun) {
        run.feed = self
        epoch = run.epoch
        unsentPositions = ChunkedSortedSet()
        for record in run.records { _ = unsentPositions.insert(record.position) }
        sentArrival = 0
        sentUpdates = []
        sentPauses = [:]
        sentSteps = [:]
        sentHead = nil
    }

    /// Offers what is new or has changed to `send`, until that returns false. Returns the positions that are gone.
    private static func update<Value: Equatable>(
        _ sent: inout [UInt32: Value], to present: [UInt32: Value], _ send: (UInt32, Value) -> Bool
    ) -> [UInt32] {
        if sent.isEmpty, present.isEmpty { return [] }
        let gone = sent.keys.filter { present[$0] == nil }.ordered()
        for position in gone { sent[position] = nil }
        for (position, value) in present.filter({ sent[$0.key] != $0.value }).ordered(by: { $0.key < $1.key }) {
            guard send(position, value) else { break }
            sent[position] = value
        }
        return gone
    }

    private struct Page {
        var budget: Int
        private var isEmpty = true
        private(set) var hasRefused = false

        init(budget: Int) { self.budget = budget }

        mutating func takes(_ byteCount: Int) -> Bool {
            hasRefused = budget <= 0 && !isEmpty
            if hasRefused { return false }
            budget -= byteCount + RunFeed.allowanceByteCount
            isEmpty = false
            return true
        }
    }
}
