import RaftoralBase
import RaftoralCoreMessages

// The pages of a Swift run's description follow the order of the log. A checkpoint that changes between two pages moves to the end
// and comes again, so a reader never holds an outcome without what has led to it.
extension DescribeWorkflowResponse {
    /// The values in one page of a description. A single value may be larger.
    package static let descriptionPageByteCountMax = 1 << 20

    /// Where a page begins.
    private struct Bookmark: Comparable {
        let index: UInt64
        let position: UInt64

        var token: String { "\(index)-\(position)" }

        init(index: UInt64, position: UInt64) {
            self.index = index
            self.position = position
        }

        init(_ checkpoint: CheckpointSummary) {
            self.init(index: checkpoint.logIndex.rawValue, position: UInt64(checkpoint.position))
        }

        init?(token: String) {
            let parts = token.split(separator: "-", omittingEmptySubsequences: false)
            guard parts.count == 2, let index = UInt64(parts[0]), let position = UInt64(parts[1]) else { return nil }
            self.init(index: index, position: position)
        }

        static func < (left: Bookmark, right: Bookmark) -> Bool {
            (left.index, left.position) < (right.index, right.position)
        }
    }

    /// The part of this whole description that the request asks for. Nil: its token comes from no page.
    package func page(for request: DescribeWorkflowRequest) -> DescribeWorkflowResponse? {
        let isFirst = request.pageToken.isEmpty
        guard let start = isFirst ? Bookmark(index: 0, position: 0) : Bookmark(token: request.pageToken) else {
            return nil
        }
        let byteCountMax = min(Int(request.pageByteCount), Self.descriptionPageByteCountMax)
        var byteCount = isFirst ? (input?.byteCount ?? 0) + (objects?.byteCount ?? 0) : 0
        func fits(_ added: Int) -> Bool {
            defer { byteCount += added }
            return byteCount == 0 || byteCount + added <= byteCountMax
        }
        var page = self
        page.checkpoints = []
        if !isFirst {
            page.input = nil
            page.objects = nil
        }
        var next = start
        var isCut = false
        for checkpoint in checkpoints.filter({ Bookmark($0) >= start }).ordered(by: { Bookmark($0) < Bookmark($1) }) {
            isCut = !fits(checkpoint.pagedByteCount)
            if isCut { break }
            page.checkpoints.append(checkpoint)
            next = Bookmark(index: checkpoint.logIndex.rawValue, position: UInt64(checkpoint.position) + 1)
        }
        if isCut || !(result.map { fits($0.byteCount) } ?? true) {
            page.result = nil
            page.nextPageToken = next.token
        }
        return page
    }

    /// Reads a description of any size. A request that asks for a page gets only that.
    package static func read<Failure: Error>(
        _ asked: DescribeWorkflowRequest,
        by call: (DescribeWorkflowRequest) async throws(Failure) -> DescribeWorkflowResponse
    ) async throws(Failure) -> DescribeWorkflowResponse {
        guard asked.pageByteCount == 0 else { return try await call(asked) }
        var request = asked
        request.pageByteCount = UInt32(descriptionPageByteCountMax)
        var page = try await call(request)
        let (input, objects) = (page.input, page.objects)
        var checkpoints = page.checkpoints
        // Another run may begin under the workflow id meanwhile.
        request.workflowID = page.summary.workflowID
        request.runUUID = page.summary.runUUID
        while !page.nextPageToken.isEmpty {
            request.pageToken = page.nextPageToken
            page = try await call(request)
            checkpoints += page.checkpoints
        }
        let newest = Dictionary(checkpoints.map { ($0.position, $0) }, uniquingKeysWith: { _, later in later })
        page.input = input
        page.objects = objects
        page.checkpoints = newest.values.ordered { $0.position < $1.position }
        return page
    }
}

extension CheckpointSummary {
    /// With an allowance for its numbers, its key and its marks.
    fileprivate var pagedByteCount: Int {
        192 + key.utf8.count + id.utf8.count + (value?.byteCount ?? 0) + failure.utf8.count
    }
}
