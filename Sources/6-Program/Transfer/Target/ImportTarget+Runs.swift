import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralProtobuf

// Each of these takes any number of runs, and returns a result for each, in their order.
extension ImportTarget {
    private static let batchRunCount = 500
    private static let batchByteCount = 1 << 20
    /// How often a run is uploaded when new leaders lack its pieces.
    private static let uploadCount = 10

    /// Says what `importRuns` would make of the runs, and changes nothing.
    package func check(_ runs: [TransferredRun]) async throws -> [ImportResult] {
        try await send(runs) {
            CheckRunsRequest(namespace: namespace, importID: record.id, runs: $0, uploadID: $1, workflowID: $2)
        }
    }

    /// The runs of one workflow id take effect in their order. Those of concurrent calls have no order.
    package func importRuns(_ runs: [TransferredRun]) async throws -> [ImportResult] {
        try await send(runs) {
            ImportRunsRequest(namespace: namespace, epoch: epoch, runs: $0, uploadID: $1, workflowID: $2)
        }
    }

    /// Gives held runs a stage and a problem.
    @discardableResult
    package func mark(_ runs: [HeldRun]) async throws -> [ImportResult] {
        try await inBatches(runs, size: { $0.encoded().count }) {
            try await call(MarkRunsRequest(namespace: namespace, epoch: epoch, runs: $0))
        }
    }

    /// Releases or deletes runs that have stayed held. It needs no `begin`.
    package func resolve(_ runs: [HeldRun], deletes: Bool) async throws -> [ImportResult] {
        try await inBatches(runs, size: { $0.encoded().count }) {
            try await call(ResolveHeldRunsRequest(namespace: namespace, runs: $0, deletes: deletes))
        }
    }

    /// Gives `page` the held runs in the order in which they were imported. It may change them.
    package func heldRuns(
        stage: HoldStage = .unspecified, workflowID: String = "", _ page: ([HeldRun]) async throws -> Void
    ) async throws {
        try await pages { token in
            let answer = try await call(
                ListHeldRunsRequest(namespace: namespace, stage: stage, pageToken: token, workflowID: workflowID))
            if !answer.runs.isEmpty { try await page(answer.runs) }
            return answer.nextPageToken
        }
    }

    private func send<Request: MethodRequest>(
        _ runs: [TransferredRun], _ request: ([TransferredRun], _ uploadID: String, _ workflowID: String) -> Request
    ) async throws -> [ImportResult] where Request.Answer == ImportRunsResponse {
        try await inBatches(runs, size: \.byteCount) { batch in
            guard batch[0].byteCount > Self.batchByteCount else { return try await call(request(batch, "", "")) }
            let (bytes, id) = (batch[0].encoded(), batch[0].workflowID)
            for number in 0..<Self.uploadCount {
                do {
                    return try await call(request([], try await upload(bytes, of: id), id))
                } catch {
                    if error.callCode == .outOfRange {
                        return ImportRunsResponse(results: [ImportResult(outcome: .refused, problem: "\(error)")])
                    }
                    guard error.callCode == .aborted else { throw error }
                    // An attempt also uses up the pieces when the shard still waits for its share of a quota.
                    await context.pause(.milliseconds(200 * UInt64(number)))
                }
            }
            throw TransferFailure(
                "the leader keeps changing while workflow '\(batch[0].workflowID)' is sent: repeat the command",
                code: .unavailable)
        }
    }

    private func upload(_ bytes: [UInt8], of workflowID: String) async throws -> String {
        uploadNumber += 1
        let id = "\(context.environment.randomSeed)-\(uploadNumber)"
        for offset in stride(from: 0, to: bytes.count, by: Self.batchByteCount) {
            try await call(
                UploadRunRequest(
                    namespace: namespace, uploadID: id, byteCount: UInt64(bytes.count), offset: UInt64(offset),
                    content: Array(bytes[offset...].prefix(Self.batchByteCount)), workflowID: workflowID))
        }
        return id
    }

    /// An item that exceeds a batch travels alone.
    private func inBatches<Item>(
        _ items: [Item], size: (Item) -> Int, _ send: ([Item]) async throws -> ImportRunsResponse
    ) async throws -> [ImportResult] {
        var results: [ImportResult] = []
        while results.count < items.count {
            var (batch, byteCount): ([Item], Int) = ([], 0)
            for item in items[results.count...].prefix(Self.batchRunCount) {
                byteCount += size(item)
                guard batch.isEmpty || byteCount <= Self.batchByteCount else { break }
                batch.append(item)
            }
            let answer = try await send(batch).results
            guard answer.count == batch.count else {
                throw TransferFailure(
                    "the cluster has answered for \(answer.count) of \(batch.count) runs: repeat the command")
            }
            results += answer
        }
        return results
    }
}
