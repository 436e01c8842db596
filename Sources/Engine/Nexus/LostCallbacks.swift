import RaftoralBase
import RaftoralTemporalMessages

// Callbacks to URLs that were given up. They stay in the state of their run, so an operator can have them sent again.
extension PendingCallback {
    package var isGivenUp: Bool { state == .failed && !callback.isOfCluster }

    /// It was given up, and somebody may still wait for it. A Nexus caller that no longer knows the operation does not.
    package var isLost: Bool {
        guard isGivenUp, !isDismissed else { return false }
        guard callback.nexus?.header[NexusEndpoints.callbackTokenHeader] != nil,
            case .nexusHandlerFailureInfo(let info)? = Temporal.Failure(reading: attempts.lastFailure)?.failureInfo
        else { return true }
        return info.type != "NOT_FOUND" || info.retryBehavior == .retryable
    }
}

extension ExecutionState {
    /// The places of the callbacks that the command changes.
    package func places(for resend: ExecutionCommand.ResendCallbacks) -> [Int] {
        callbacks.indices.filter { place in
            let callback = callbacks[place]
            return (resend.dismisses ? callback.isLost : callback.isGivenUp)
                && (resend.origin.isEmpty || callback.origin.isExactly(resend.origin))
        }
    }
}

extension Execution {
    /// The run of a reset calls them with its own result, so the verdict must not advise to send that of this run.
    func dismissInheritedCallbacks() -> ExecutionResult {
        for (place, callback) in state.callbacks.enumerated() where callback.isLost && callback.updateID.isEmpty {
            state.callbacks[place].isDismissed = true
        }
        return .done
    }
}

extension ExecutionMachine {
    func apply(_ resend: ExecutionCommand.ResendCallbacks, _ change: inout Change) throws(ExecutionRejection)
        -> ExecutionResult
    {
        guard let run = lookUp(.index(resend.run)), run.space === scope, !run.state.isDeleted else {
            throw .notFound("the run of these callbacks is deleted")
        }
        return update(run, &change) { run, change in
            for place in run.state.places(for: resend) {
                run.state.callbacks[place].isDismissed = resend.dismisses
                if resend.dismisses { continue }
                run.state.callbacks[place].attempts = NexusAttempts()
                run.trigger(callbackAt: place, outcome: nil, change)
            }
            return .done
        }
    }
}
