import RaftoralAuditor
import RaftoralBase
import RaftoralProtobuf
import RaftoralSimulator
import RaftoralTemporalMessages
import RaftoralTransport

// The reads and checks that the drills of all areas share.
extension Exercise {
    /// Sends a call that waits for something, so that a late response is no sign of a slow cluster.
    func poll<Request: MethodRequest>(_ request: Request) async throws -> Request.Answer {
        try await call(request, isPoll: true) { _ in false }.get()
    }

    /// Each change alone makes the cluster refuse the request.
    func expectRefusals<Request: MethodRequest>(
        of valid: Request, with code: GRPCCode = .invalidArgument, _ changes: [(inout Request) -> Void]
    ) async throws {
        for change in changes {
            var request = valid
            change(&request)
            try require(await send(request, unless: code) == nil, "\(request) succeeds, predicted \(code)")
        }
    }

    /// Reads a list to its end, or until it has read `pageCountMax` pages.
    /// - Parameter areFull: only the last page may be short.
    func pages<Item>(
        of size: Int32, areFull: Bool = false, from first: [UInt8] = [], pageCountMax: Int = 20,
        _ read: (_ token: [UInt8]) async throws -> ([Item], [UInt8])
    ) async throws -> [Item] {
        var items: [Item] = []
        var token = first
        for _ in 0..<pageCountMax {
            let (page, next) = try await read(token)
            let fits = areFull && !next.isEmpty ? page.count == size : page.count <= size
            try require(fits, "a page of \(size) has \(page.count) items: \(page)")
            items += page
            token = next
            if token.isEmpty { break }
        }
        return items
    }

    /// Returns the encoded events of all pages. A node with a small cache sends even a short history in several pages.
    func history(_ first: Temporal.GetWorkflowExecutionHistoryRequest) async throws -> [UInt8] {
        var request = first
        var history: [UInt8] = []
        for _ in 0..<1_000 {
            let page = try await send(request)
            history += page.history
            request.nextPageToken = page.nextPageToken
            if page.nextPageToken.isEmpty { return history }
        }
        try report("the history of \(first) does not end")
        throw Over()
    }

    func events(of id: String, runID: String = "", pageSize: Int32 = 0) async throws -> [Temporal.HistoryEvent] {
        let run = Temporal.WorkflowExecution(workflowID: id, runID: runID)
        return Temporal.events(
            of: try await history(.init(namespace: namespace, execution: run, maximumPageSize: pageSize)))
    }
}
