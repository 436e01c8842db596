import RaftoralRuntime

// For the nodes of test clusters.
extension Workflows {
    /// Nil unless `probeReplays` was called.
    package var replayProbe: ReplayProbe? { ownership.runtime.probe }

    package func probeReplays(onMistake: @escaping (_ workflowID: String, _ reason: String) -> Void) {
        ownership.runtime.probeReplays(onMistake: onMistake)
    }

    package func watchPauses(_ onPause: @escaping (_ workflowID: String, _ step: String, _ failure: String) -> Void) {
        ownership.runtime.onPause = onPause
    }
}
