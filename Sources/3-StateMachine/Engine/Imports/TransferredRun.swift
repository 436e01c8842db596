import RaftoralMessages

extension TransferredRun {
    /// About the size of its encoding.
    package var byteCount: Int {
        workflowID.utf8.count + runID.utf8.count + sourceNamespace.utf8.count + history.count + description.count
            + bufferedEvents.count
    }
}
