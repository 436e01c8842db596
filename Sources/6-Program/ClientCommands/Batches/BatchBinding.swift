import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

// A job acts on no other runs than its preview has counted.
extension BatchCommand.Start {
    /// Returns nil for a list of ids.
    func selectRuns(_ client: ClusterClient) async throws(ClientFailure) -> SelectBatchRunsResponse? {
        guard id.isEmpty else { return nil }
        let isReset = action.isRepair || action.resetTo != nil || action == .dismiss
        let request = SelectBatchRunsRequest(
            namespace: scope.name, query: query, reach: isReset ? .newest : action == .delete ? .all : .running,
            isOfActivities: activities)
        return try await client.call(request)
    }

    /// Returns what the filter of the job ends in. It is empty if the command has neither shown nor been given a preview.
    func binding(_ client: ClusterClient) async throws(ClientFailure) -> String {
        guard expect != nil || action.isRepair else { return "" }
        // The first start has changed the runs, and the cluster recognizes the repetition.
        if let job,
            (try? await client.call(Temporal.DescribeBatchOperationRequest(namespace: scope.name, jobID: job))) != nil
        {
            return ""
        }
        guard let runs = try await selectRuns(client) else { return "" }
        guard expect ?? runs.digest == runs.digest else {
            throw ClientFailure(
                "No job was started, because other runs match than in the preview. Their number is \(runs.count) now."
            ).adding("Check them with --dry-run, which shows the new value for --expect.")
        }
        return " WITHIN '\(runs.selection)'"
    }
}

/// The JSON of a preview, with the value for `--expect`.
struct BoundPreview<View: Encodable>: Encodable {
    private enum Key: CodingKey { case expect }

    let view: View
    let expect: String?

    func encode(to encoder: any Encoder) throws {
        try view.encode(to: encoder)
        var fields = encoder.container(keyedBy: Key.self)
        try fields.encodeIfPresent(expect, forKey: .expect)
    }
}

struct RunCountView: Encodable {
    let count: Int64
    /// Of a reset.
    let plans: [ResetView]?
}
