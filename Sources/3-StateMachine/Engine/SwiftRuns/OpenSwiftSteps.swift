import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel

// The history has a Swift step only when it has ended. Where the next owner has to know that it has begun, its owner announces it
// first. A reset and continue-as-new drop such steps, and a split keeps them.
extension SwiftPart {
    /// An ended run keeps them, for the verdict on running it again.
    package var openSteps: [OpenSwiftStep] { run.state.openSwiftSteps }

    func didLoad() { run.swiftMemory.openByteCount = openSteps.reduce(0) { $0 + $1.byteCount } }

    func index(ofOpenStep position: UInt32) -> Int? {
        let index = openSteps.partitioningIndex { $0.position >= position }
        return index < openSteps.count && openSteps[index].position == position ? index : nil
    }

    func followOpenSteps() { for step in openSteps { run.function?.openSteps[step.position] = step.view } }

    /// - Parameter announcement: 0 for a step that pauses, or asks for a slot. A late copy has a lower one than the state.
    func open(_ record: HistoryEvent, announcement: UInt32) {
        let index = openSteps.partitioningIndex { $0.position >= record.position }
        if run.function?.openSteps[record.position] == nil {
            let step = OpenSwiftStep(
                position: record.position, name: record.key, id: record.call.id, marks: record.call.text,
                startedIndex: record.index)
            run.state.openSwiftSteps.insert(step, at: index)
            run.swiftMemory.openByteCount += step.byteCount
        }
        if announcement > openSteps[index].announcement {
            run.state.openSwiftSteps[index].announcement = announcement
            run.state.openSwiftSteps[index].attempt = record.attempt
        }
        run.function?.openSteps[record.position] = openSteps[index].view
    }

    func closeStep(at position: UInt32) {
        guard let index = index(ofOpenStep: position) else { return }
        setSlot(nil, at: index)
        run.function?.openSteps[position] = nil
        run.swiftMemory.openByteCount -= run.state.openSwiftSteps.remove(at: index).byteCount
    }
}

extension OpenSwiftStep {
    /// With an allowance for its request to a step queue.
    fileprivate var byteCount: Int { 300 + name.utf8.count + id.utf8.count }

    package var view: OpenStep {
        var step = OpenStep(name: name, call: CallMarks(text: marks, id: id) ?? CallMarks(), index: startedIndex)
        step.announcement = announcement
        step.attempt = attempt
        step.slot = request?.view
        return step
    }
}
