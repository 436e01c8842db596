import RaftoralMessages
import RaftoralProtobuf

extension TransferredRun {
    /// About the size of its encoding.
    package var byteCount: Int {
        workflowID.utf8.count + runID.utf8.count + sourceNamespace.utf8.count + history.count + description.count
            + bufferedEvents.count + objectState.count + (object?.encoded().count ?? 0)
            + (unrecorded?.encoded().count ?? 0)
    }

    /// It is the state of an object, and has no history.
    package var isState: Bool { object?.role == .state }
    /// The run is the state or a call of an object.
    package var isOfKey: Bool { object != nil && object?.role != .caller }
}
