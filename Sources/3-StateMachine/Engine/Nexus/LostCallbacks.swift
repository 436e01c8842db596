import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

// Callbacks to URLs that were given up. They stay in the state of their run, so an operator can have them sent again.
extension PendingCallback {
    package var isGivenUp: Bool { state == .failed && !callback.isOfCluster }

    /// The callback was given up, and somebody may still wait for it. A Nexus caller that no longer knows the operation does not.
    package var isLost: Bool {
        guard isGivenUp, !isDismissed else { return false }
        guard callback.nexus?.header[NexusEndpoints.callbackTokenHeader] != nil,
            case .nexusHandlerFailureInfo(let info)? = Temporal.Failure(reading: attempts.lastFailure)?.failureInfo
        else { return true }
        return info.type != "NOT_FOUND" || info.retryBehavior == .retryable
    }
}

extension ExecutionState {
    /// The indexes of the callbacks that the command changes.
    package func callbackIndexes(for resend: ExecutionCommand.ResendCallbacks) -> [Int] {
        callbacks.indices.filter { index in
            let callback = callbacks[index]
            return (resend.dismisses ? callback.isLost : callback.isGivenUp)
                && (resend.origin.isEmpty || callback.origin.isExactly(resend.origin))
        }
    }

    package var givenUpCallbacks: [(offset: Int, element: PendingCallback)] {
        callbacks.isEmpty ? [] : callbacks.enumerated().filter { $0.element.isGivenUp }
    }
}

extension CallbackPart {
    /// The run of a reset calls them with its own result, so the verdict must not advise to send that of this run.
    func dismissInherited() {
        for (index, callback) in all.enumerated() where callback.isLost && callback.updateID.isEmpty {
            run.state.callbacks[index].isDismissed = true
        }
    }
}

extension ExecutionCommand.ResendCallbacks: EngineCommand {
    static let requiredLevel = Version.correctionsLevel
    var runTarget: Target { .task(run) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        guard let run = engine.lookUp(.index(self.run)), run.namespace === engine.scope, !run.state.isDeleted else {
            throw .notFound("the run of these callbacks is deleted")
        }
        return engine.update(run, &change) { run, change in
            for index in run.state.callbackIndexes(for: self) {
                run.state.callbacks[index].isDismissed = self.dismisses
                if self.dismisses { continue }
                run.state.callbacks[index].attempts = NexusAttempts()
                run.callbacks.trigger(at: index, outcome: nil, change)
            }
            return .done
        }
    }
}
