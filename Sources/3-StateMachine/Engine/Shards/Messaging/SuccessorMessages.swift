import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

// At level 8 a successor repeats the unanswered remote messages of its predecessor, so that its own ones wait behind them. An *echo* has
// the key and the sender of the original, so only one of the two acts. It belongs to no event.
extension OutboxPart {
    /// Unanswered messages to other groups that the next run of a workflow waits for. It may overtake further ones.
    static let echoByteCountMax = 1 << 20
    /// Of these, the messages of still earlier runs. So a chain's backlog grows only linearly while a group is down.
    static let olderEchoCountMax = 16

    func isEcho(_ remote: RemoteMessage) -> Bool {
        remote.keepsOrderInChain && remote.message.initiatedEventID == 0 && remote.sender.run != run.id.index
    }

    /// The messages that count against the run's limit.
    var ownCount: Int { messages.count + remote.count { !isEcho($0) } }

    /// Takes all messages for a receiver or none, because an echo must not overtake one that was left out.
    func passEchoes(to next: inout ExecutionState) {
        var (byteCount, olderCount, omitted) = (0, 0, Set<UInt64>())
        for remote in remote where !omitted.contains(remote.key.receiverHash) {
            if case .adoption? = remote.message.content { omitted.insert(remote.key.receiverHash) }
            guard remote.keepsOrderInChain else { continue }
            let bytes = byteCount + remote.message.byteCount
            let older = olderCount + (isEcho(remote) ? 1 : 0)
            if bytes <= Self.echoByteCountMax, older <= Self.olderEchoCountMax {
                (byteCount, olderCount) = (bytes, older)
            } else {
                omitted.insert(remote.key.receiverHash)
            }
        }
        for var echo in remote where echo.keepsOrderInChain && !omitted.contains(echo.key.receiverHash) {
            echo.message.initiatedEventID = 0
            reached("a successor repeats an unanswered remote message")
            next.remoteOutbox.append(echo)
        }
    }

    /// A child that has started after its parent's end is terminated before this run can ask for its id.
    func conclude(echo: RemoteMessage, at place: Int, _ answer: MessageAnswer, _ change: inout Change) {
        guard case .startChild(let child)? = echo.message.content, child.parentClosePolicy == .terminate,
            !answer.runID.isEmpty, !answer.isJoined
        else { return }
        reached("a successor ends a child that starts after its parent's end")
        let closed = ParentClosed(child: .init(workflowID: child.workflowID, runID: answer.runID), policy: .terminate)
        let last = remote[place...].lastIndex { $0.sender.run == echo.sender.run }
        insertRemote(.parentClosed(closed), after: echo, at: last.map { $0 + 1 } ?? place, &change)
    }
}

extension RemoteMessage {
    fileprivate var keepsOrderInChain: Bool {
        switch message.content {
        case .startChild, .signal, .cancel, .parentClosed: true
        default: false
        }
    }
}
