import RaftoralEngineMessages
import RaftoralMessages
import RaftoralTemporalMessages

/// A run of another cluster, in the form in which the engine can continue it.
///
/// Reading uses no clock and no machine, so any thread may do it. The state has no log index of this cluster yet.
package struct ImportedRun: Sendable {
    package let state: ExecutionState
    /// The source's bytes, without the fence. The history of a saved run is a prefix of that of each later read.
    package let history: [UInt8]
    package let eventCount: Int64
    /// The import has ended the run on the source.
    package let isFenced: Bool
    /// Another import has ended the run on the source.
    package let otherImportID: String?
    /// The run that has continued this one as new, retried it, or followed it by cron.
    package let nextRunID: String?
    /// A worker of the source has the workflow task, or an attempt of an activity.
    package let hasAttemptUnderWay: Bool

    package var isRunning: Bool { state.status == .running }
    package var children: [PendingChild] { state.openChildren }
    /// The history lacks the answer to a signal, a cancel request or the start of a child.
    package var hasMessageInFlight: Bool { !state.undeliveredMessages.isEmpty }

    /// - Parameter namespace: the name that the run's namespace has in this cluster.
    package init(
        reading transferred: TransferredRun, in namespace: String, importID: String, limits: RunLimits = .standard
    ) throws(ImportRefusal) {
        do throws(ImportRefusal) {
            let foreign = try ForeignHistory(transferred, importID: importID, limits)
            var builder = try RunBuilder(transferred, foreign, in: namespace, limits)
            state = try builder.build()
            history = builder.history.bytes
            eventCount = Int64(builder.history.events.count)
            isFenced = foreign.isFenced
            otherImportID = foreign.otherImportID
            nextRunID = foreign.events.last?.attributes?.nextRunID
            hasAttemptUnderWay = builder.hasAttemptUnderWay
        } catch {
            var refusal = error
            (refusal.workflowID, refusal.runID) = (transferred.workflowID, transferred.runID)
            throw refusal
        }
    }
}

/// Why a run cannot be imported.
package struct ImportRefusal: Error, Equatable, CustomStringConvertible {
    package var workflowID = ""
    package var runID = ""
    /// 0 if the problem is not about one event.
    package let eventID: Int64
    package let problem: String

    init(_ problem: String, at eventID: Int64 = 0) {
        self.problem = problem.shortened(to: 500)
        self.eventID = eventID
    }

    /// No server writes such a run.
    static func damage(_ problem: String, at eventID: Int64 = 0) -> Self {
        Self("\(problem): read the run from its source again, or leave it out", at: eventID)
    }

    /// The run is valid, but cannot continue here.
    static func obstacle(_ problem: String, at eventID: Int64 = 0) -> Self {
        Self("\(problem): leave the run out, and let it end on the source", at: eventID)
    }

    package var description: String {
        "workflow '\(workflowID.shortened(to: 200))', run \(runID.shortened(to: 100))"
            + (eventID == 0 ? "" : ", event \(eventID)") + ": \(problem)"
    }
}

/// The termination by which an import ends a run on its source.
package enum ImportFence {
    package static let identity = "raftoral-import"

    package static func reason(_ importID: String) -> String { "moved to Raftoral by import " + importID }

    /// Returns nil for any other termination.
    package static func importID(of end: Temporal.WorkflowExecutionTerminatedEventAttributes) -> String? {
        let prefix = reason("")
        return end.identity == identity && end.reason.hasPrefix(prefix)
            ? String(end.reason.dropFirst(prefix.count)) : nil
    }
}
