import RaftoralBase
import RaftoralMessages
import RaftoralModel
import RaftoralTemporalMessages

// Continue-as-new of Swift workflows. The run ends and the next one begins in one entry, so no message falls between them.
extension Execution {
    func continueAsNew(_ next: NextRun, _ change: inout Change) {
        guard let function else { invariantBroken("the run is one of a function") }
        // The code has not noticed the request yet, and the next run would not know of it.
        guard !state.isCancelRequested else {
            return end(.init(run: id, status: .cancelled, failure: function.cancelReason), &change)
        }
        let unread = function.unreadMessages(at: next.unreadPositions)
        release(updates: Set(unread.filter { $0.kind == .update }.map { UTF8Key($0.updateID) }), change)
        continueAsNew(
            .init(
                workflowType: .init(name: next.type), input: (next.input ?? .null).list, memo: request.memo,
                searchAttributes: request.searchAttributes, cronSchedule: request.cronSchedule), 0, change)
        successor?.state.function?.version = next.version
        successor?.signals = unread.filter { $0.kind == .signal }.map {
            .init(signalName: $0.name, input: $0.value.list, identity: ExecutionMachine.identity)
        }
    }

    /// The callers of unread updates send them to the next run. It inherits the ids of the others like those of signals, so that a
    /// repeated call finds its way back here.
    private func release(updates unread: Set<UTF8Key>, _ change: borrowing Change) {
        for place in state.updates.indices {
            let updateID = state.updates[place].updateID
            if unread.contains(UTF8Key(updateID)) {
                state.updates[place].acceptedEventID = 0
            } else {
                remember(signal: Self.inheritedUpdatePrefix + updateID, change)
            }
        }
    }

    private static let inheritedUpdatePrefix = "raftoral/update/"

    /// Whether a run before this one has recently taken the update.
    package func inherits(update updateID: String, _ rules: Rules) -> Bool {
        knowsSignal(Self.inheritedUpdatePrefix + updateID, rules)
            && !state.updates.contains { $0.updateID.isExactly(updateID) }
    }

    /// It is a Swift run, and another one continues it.
    package var hasContinued: Bool { isFunction && state.status == .continuedAsNew }

    /// The run that this one continues as new.
    package var previousRunID: String? {
        guard state.runID != state.firstRunID,
            case .workflowExecutionStartedEventAttributes(let start)? = history.event(1)?.attributes,
            start.initiator == .workflow
        else { return nil }
        return start.continuedExecutionRunID
    }
}
