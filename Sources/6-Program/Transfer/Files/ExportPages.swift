import RaftoralMessages

/// Follows the pages of `ExportRuns`, and joins the pieces of long histories.
struct ExportPages {
    /// Nil after the last page.
    private(set) var request: ExportRunsRequest?
    private var cut: TransferredRun?

    init(namespace: String, query: String, scope: ExportScope) {
        request = ExportRunsRequest(namespace: namespace, query: query, scope: scope, takesObjects: true)
    }

    /// Returns the answer to `request` with only whole runs.
    mutating func take(_ answer: ExportRunsResponse) -> ExportRunsResponse {
        var page = answer
        if var run = cut.take(), page.runs.first?.runID == "" {
            run.history += page.runs[0].history
            page.runs[0] = run
        }
        if page.isCut { cut = page.runs.popLast() }
        if page.nextPageToken.isEmpty { request = nil } else { request?.pageToken = page.nextPageToken }
        return page
    }
}
