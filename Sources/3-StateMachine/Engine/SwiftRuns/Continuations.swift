import RaftoralBase
import RaftoralMessages
import RaftoralTemporalMessages

// Continue-as-new of Swift workflows. The run ends and the next one begins in one entry, so no message falls between them.
extension SwiftPart {
    func continueAsNew(_ next: NextRun, _ change: inout Change) {
        guard let function = run.function else { invariantBroken("the run is one of a function") }
        // The code has not noticed the request yet, and the next run would not know of it.
        guard !run.state.isCancelRequested else {
            var cancellation = Command.End(run: run.id, status: .cancelled, failure: function.cancelReason)
            cancellation.unreadPositions = next.unreadPositions
            return end(cancellation, &change)
        }
        run.unread.willEnd(givingUp: next.unreadPositions, change.rules)
        var unread = function.unreadMessages(at: next.unreadPositions)
        if change.rules.passesSignalsInOrder { unread = unread.ordered { $0.arrival < $1.arrival } }
        run.updates.release(updates: Set(unread.filter { $0.kind == .update }.map { UTF8Key($0.updateID) }), change)
        var attributes = run.request.searchAttributes
        if !next.runKey.isEmpty { attributes.setRunKey(Temporal.Payload(runKey: next.runKey)) }
        run.chain.continueAsNew(
            .init(
                workflowType: .init(name: next.type), input: (next.input ?? .null).list, header: next.header,
                memo: run.request.memo,
                searchAttributes: attributes, cronSchedule: run.request.cronSchedule), 0, change)
        run.successor?.state.function?.version = next.version
        guard !change.rules.passesUnreadSignals else { return }
        run.successor?.signals = unread.filter { $0.kind == .signal }.map {
            .init(signalName: $0.name, input: $0.value.list, identity: ExecutionMachine.identity)
        }
    }

    /// The events of the signals that the code has not received.
    /// - Parameter positions: waits that the code has given up.
    func unreadSignals(at positions: [UInt32]) -> [Int64] {
        let eventIDs = run.swiftMemory.messageEventIDs
        guard !eventIDs.isEmpty, let function = run.function else { return [] }
        return function.unreadMessages(at: positions).compactMap {
            guard $0.kind == .signal, !$0.name.hasPrefix(SDKName.reservedPrefix) else { return nil }
            return eventIDs.indices.contains($0.arrival - 1) ? eventIDs[$0.arrival - 1] : nil
        }
    }

    /// Another run continues this Swift run.
    package var hasContinued: Bool { run.isSwiftWorkflow && run.state.status == .continuedAsNew }

    /// The run that this one continues as new.
    package var previousRunID: String? {
        guard run.state.runID != run.state.firstRunID,
            case .workflowExecutionStartedEventAttributes(let start)? = run.history[1],
            start.initiator == .workflow
        else { return nil }
        return start.continuedExecutionRunID
    }
}
