import FoundationEssentials
import RaftoralBase
import RaftoralCoreMessages
import RaftoralRuntime
import RaftoralTransport

extension WorkflowClient {
    /// The runs that match, to iterate or to count. A workflow that has continued as new has several runs.
    ///
    /// ```swift
    /// let open = cluster.workflows(of: BuyOrder.self, status: .running, where: "Customer = \(name)")
    /// for try await run in open { print(run.workflowID) }
    /// print(try await open.count())
    /// ```
    public func workflows(
        of workflow: (any Workflow.Type)? = nil, status: WorkflowStatus? = nil, where filter: WorkflowFilter = ""
    ) -> WorkflowListing {
        var request = ListWorkflowsRequest(type: workflow?.workflowType ?? "", status: status, query: filter.text)
        if let workflow, !workflow.formerNames.isEmpty {
            let types = ([workflow.workflowType] + workflow.formerNames).map { name -> WorkflowFilter in
                "WorkflowType = \(name)"
            }
            let conditions = [types.map(\.text).joined(separator: " OR "), filter.text].filter { !$0.isEmpty }
            request.type = ""
            request.query = conditions.map { "(\($0))" }.joined(separator: " AND ")
        }
        return WorkflowListing(client: self, request: request)
    }
}

/// Runs of a cluster. The sequence fetches them page by page.
public struct WorkflowListing: AsyncSequence, Sendable {
    public typealias Element = WorkflowSummary
    public typealias Failure = WorkflowCallError

    fileprivate let client: any WorkflowClient
    fileprivate let request: ListWorkflowsRequest

    /// How many there are now. The cluster counts them, and sends none.
    public func count() async throws(WorkflowCallError) -> Int {
        var request = request
        request.onlyCount = true
        guard let count = try await client.listWorkflows(request).count else {
            throw .call(
                GRPCStatus(code: .unimplemented, message: "listWorkflows returned no count: make it obey onlyCount"))
        }
        return Int(clamping: count.total)
    }

    /// One page, for a list in a user interface. It may have fewer runs than `size`, or none, although others follow.
    ///
    /// - Parameters:
    ///   - size: 1 to 1,000.
    ///   - cursor: that of the previous page, from the same listing. Nil: the first page.
    /// - Returns: the runs, and the cursor for the next page, which is nil after the last one.
    public func page(size: Int = 50, after cursor: String? = nil) async throws(WorkflowCallError) -> (
        runs: [WorkflowSummary], cursor: String?
    ) {
        guard size > 0 else {
            throw .call(GRPCStatus(.invalidArgument, "the size of a page must be positive, not \(size)"))
        }
        var request = request
        request.pageSize = UInt32(clamping: size)
        request.pageToken = cursor ?? ""
        let answer = try await client.listWorkflows(request)
        return (answer.workflows, answer.nextPageToken.isEmpty ? nil : answer.nextPageToken)
    }

    public struct AsyncIterator: AsyncIteratorProtocol {
        fileprivate let client: any WorkflowClient
        /// For the next page. Nil: there is none.
        fileprivate var request: ListWorkflowsRequest?
        fileprivate var page: ArraySlice<WorkflowSummary> = []

        public mutating func next() async throws(WorkflowCallError) -> WorkflowSummary? {
            // A page may be empty although others follow.
            while page.isEmpty, let asked = request {
                let answer = try await client.listWorkflows(asked)
                page = answer.workflows[...]
                if answer.nextPageToken.isEmpty { request = nil } else { request?.pageToken = answer.nextPageToken }
            }
            return page.popFirst()
        }
    }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(client: client, request: request) }
}

/// A list filter of Temporal's API. Interpolated values are quoted, so the text of a user cannot change what the filter means.
public struct WorkflowFilter: ExpressibleByStringInterpolation, Sendable {
    public let text: String

    /// Takes the text as it is.
    public init(text: String) { self.text = text }
    public init(stringLiteral text: String) { self.text = text }
    public init(stringInterpolation: StringInterpolation) { text = stringInterpolation.text }

    public struct StringInterpolation: StringInterpolationProtocol {
        fileprivate var text = ""

        public init(literalCapacity: Int, interpolationCount: Int) {}

        public mutating func appendLiteral(_ literal: String) { text += literal }
        public mutating func appendInterpolation(_ value: some BinaryInteger) { text += String(value) }
        public mutating func appendInterpolation(_ value: Double) { text += String(value) }
        public mutating func appendInterpolation(_ value: Bool) { text += String(value) }
        public mutating func appendInterpolation(_ value: Date) { appendInterpolation(value.rfc3339) }

        public mutating func appendInterpolation(_ value: String) {
            text += "'"
            // By scalars: a quote with a combining mark is another character, and a quote all the same.
            for scalar in value.unicodeScalars {
                if scalar == "'" || scalar == "\\" || scalar == "\0" { text += "\\" }
                text.unicodeScalars.append(scalar == "\0" ? "0" : scalar)
            }
            text += "'"
        }
    }
}
