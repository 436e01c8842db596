import RaftoralBase
import RaftoralEngine
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTemporalMessages

/// What a call for a list of runs asks for, whichever method it has.
struct Listing: Sendable {
    /// Runs on one page of a list of Temporal's API.
    static let pageSizeMax = 1_000
    /// A page ends with the run that exceeds this.
    static let pageByteCount = 1 << 20

    var kind = RunKind.workflow
    var filter = FilterSyntax()
    var conditions: [Condition] = []
    /// The newest start comes first, whether the run has ended or not.
    var isByStart = false
    let pageSize: Int32
    let token: [UInt8]
    /// Encodes what the list says of a run with this number of checkpoints.
    var row: @Sendable (Execution, Int64) -> [UInt8] = { run, _ in run.info.encoded() }

    var limit: Int { pageSize > 0 ? min(Int(pageSize), Self.pageSizeMax) : Self.pageSizeMax }
}

/// The responses to all these requests have the same fields: the rows, and a token.
protocol ListRequest: MethodRequest {
    /// Returns nil after it has refused the call.
    func listing(for call: any ServiceCall) -> Listing?
}

extension Temporal.ListWorkflowExecutionsRequest: ListRequest {
    func listing(for call: any ServiceCall) -> Listing? {
        call.accept(query: query).map { Listing(filter: $0, pageSize: pageSize, token: nextPageToken) }
    }
}

extension Temporal.ListActivityExecutionsRequest: ListRequest {
    func listing(for call: any ServiceCall) -> Listing? {
        guard let filter = call.accept(query: query) else { return nil }
        return Listing(kind: .activity, filter: filter, pageSize: pageSize, token: nextPageToken) { run, _ in
            run.asActivity.activityListInfo.encoded()
        }
    }
}

extension Temporal.ListNexusOperationExecutionsRequest: ListRequest {
    func listing(for call: any ServiceCall) -> Listing? {
        guard let filter = call.accept(query: query) else { return nil }
        return Listing(kind: .operation, filter: filter, pageSize: pageSize, token: nextPageToken) { run, _ in
            run.operations.operationListInfo.encoded()
        }
    }
}
