import RaftoralBase
import RaftoralCoreMessages

/// The worker's end of a mirror: a `WorkflowRun` that follows the deltas of a `RunFeed`, for one epoch.
///
/// It has all that a runtime reads, and not what only the engine and its calls need: the outcome of an ended run, its progress, and the
/// order of its waits. The effects follow from the changes, so none is lost when deltas are, and the whole run comes again.
package final class RunMirror {
    /// The pages cannot be those of this run.
    package struct Mismatch: Error, CustomStringConvertible {
        package let description: String
    }

    package let run: WorkflowRun
    package private(set) var conditions = RunConditions()

    /// - Parameter pages: of a whole run, from the one with its beginning to the last.
    package init(_ pages: [RunDelta]) throws(Mismatch) {
        guard let first = pages.first, let beginning = first.beginning, pages.last?.head != nil else {
            throw Mismatch(description: "a whole run lacks its beginning or its head")
        }
        run = WorkflowRun(first.run, beginning)
        var effects: [Effect] = []
        for page in pages { try follow(page, &effects) }
    }

    /// Takes the pages of one delta at once: the code must not get a record before one of an earlier entry.
    /// They may have the whole run again. It stays the same object then, so that its execution continues.
    package func follow(_ pages: [RunDelta], _ effects: inout [Effect]) throws(Mismatch) {
        if let beginning = pages.first?.beginning {
            guard try RunMirror(pages).run.continues(run) else {
                throw Mismatch(description: "run \(run.id) has gone back in time within epoch \(run.epoch)")
            }
            run.objects = beginning.objects ?? RunObjects()
            run.inbox = RunInbox()
            run.pauses = [:]
            run.openSteps = [:]
        }
        for page in pages { try follow(page, &effects) }
    }

    private func follow(_ page: RunDelta, _ effects: inout [Effect]) throws(Mismatch) {
        let id = run.id
        var beginsToWait = false
        for mirrored in page.records {
            guard let record = HistoryEvent(mirrored) else {
                throw Mismatch(description: "run \(id) has a record of the unknown kind \(mirrored.kind)")
            }
            run.inbox.restore(
                record, arrival: Int(mirrored.arrival), at: mirrored.arrivalMilliseconds, updateID: mirrored.updateID)
            guard run.put(record) else { continue }
            if record.isPending {
                beginsToWait = true
            } else {
                effects.append(.completed(id, position: record.position))
            }
        }
        for message in page.messages { run.inbox.restore(RunMessage(message)) }
        for update in page.updates where !run.admittedUpdates.contains(where: { $0.index == update.index }) {
            run.admittedUpdates.append(AdmittedUpdate(index: update.index, name: update.name, value: update.value))
        }
        for position in page.endedPauses { run.pauses[position] = nil }
        for pause in page.pauses {
            run.pauses[pause.position] = StepPause(pause)
            if pause.isRetried { effects.append(.completed(id, position: pause.position)) } else { beginsToWait = true }
        }
        for position in page.closedSteps { run.openSteps[position] = nil }
        for step in page.openSteps {
            run.openSteps[step.position] = OpenStep(step)
            if step.slot != nil || step.failure != nil { effects.append(.completed(id, position: step.position)) }
            if step.announcement > 0 { effects.append(.checkpointRecorded(id, position: step.position)) }
        }
        run.byteCount = Int(page.byteCount)
        conditions.eventCount = page.eventCount
        if let head = page.head { follow(head, &effects) }
        if beginsToWait { effects.append(.waiting(id)) }
    }

    private func follow(_ head: RunHead, _ effects: inout [Effect]) {
        let id = run.id
        if head.status != run.status || head.isDue != run.isDue || head.stalled != run.stalled {
            effects.append(.execute(id))
        }
        if head.cancelIndex != run.cancelIndex { effects.append(.cancelRequested(id)) }
        effects.append(.changed(id))
        run.take(head)
        conditions = RunConditions(
            eventCount: conditions.eventCount, isFrozen: head.isFrozen, awaitsRelease: head.awaitsRelease,
            isAlone: head.isAlone, executedIndex: head.executedIndex)
    }
}

extension WorkflowRun {
    /// Whether this run has all that an execution may have read from the other.
    fileprivate func continues(_ earlier: WorkflowRun) -> Bool {
        uuid == earlier.uuid && (earlier.cancelIndex == 0 || cancelIndex == earlier.cancelIndex)
            && earlier.records.allSatisfy { known in
                guard let record = record(at: known.position), record.key == known.key else { return false }
                return known.isPending || !record.isPending && record.index == known.index
            }
    }

    /// Returns false if the run has had the record.
    fileprivate func put(_ record: HistoryEvent) -> Bool {
        let place = index(of: record.position)
        guard place < records.count, records[place].position == record.position else {
            records.insert(record, at: place)
            return true
        }
        guard records[place].isPending, !record.isPending else { return false }
        records[place] = record
        return true
    }
}
