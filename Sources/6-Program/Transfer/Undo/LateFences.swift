import RaftoralBase
import RaftoralMessages
import RaftoralTemporalMessages

/// Temporal cannot refuse the call of an import that the network has delayed until after its undo. A further undo repairs that.
struct LateFences {
    static let problem = "a late call of the undone import has stopped it on the source: repeat --undo"

    let source: TemporalSource
    let target: ImportTarget
    let context: TransferContext

    func resume(_ report: inout ImportReport) async throws {
        let since = max(0, target.record.beganMilliseconds * 1_000 - Sides.overlapMicroseconds) * 1_000
        try await source.list("ExecutionStatus = 'Terminated' AND CloseTime >= \(since)") { page in
            for info in page { try await resume(info.name, below: nil, &report) }
        }
        for id in try await SourceSchedule.ids(on: source)
        where try await SourceSchedule.resume(id, by: target.record.id, on: source, context) {
            report.schedules += 1
        }
    }

    /// Whether nothing continues the run: neither a later one on the source, nor a copy that the undo has kept.
    func isStranded(_ name: ForeignName) async throws -> Bool {
        guard try await source.describe(workflowID: name.workflowID, runID: "")?.value.info.name == name else {
            return false
        }
        let query = "RunId = '\(name.runID.filter { $0.isHexDigit || $0 == "-" })'"
        return try await target.call(Temporal.CountWorkflowExecutionsRequest(namespace: target.namespace, query: query))
            .count == 0
    }

    private func resume(_ name: ForeignName, below parentRunID: String?, _ report: inout ImportReport) async throws {
        guard try await isStranded(name) else { return }
        var run = try await FencedRun(HeldRun(workflowID: name.workflowID, runID: name.runID), on: source)
        let isCancelled = parentRunID.map { run.dropCancelRequest(of: $0) } ?? false
        guard run.importID == target.record.id || parentRunID != nil && run.isEndedByParent || isCancelled else {
            return
        }
        for risk in run.risks(try await run.original()) { report.warn("\(name.text): \(risk)") }
        var doubts: [String] = []
        let problem = try await run.resume(context) { doubts.append($0) }
        for text in doubts + [problem].compactMap({ $0 }) {
            report.add(.uncertain, workflowID: name.workflowID, runID: name.runID, text)
        }
        guard problem == nil else { return }
        report.running += 1
        for child in try await run.original().pendingChildren {
            guard let newest = try await source.describe(workflowID: child.workflowID, runID: "")?.value.info,
                newest.parentExecution == name
            else { continue }
            try await resume(newest.name, below: name.runID, &report)
        }
    }
}
