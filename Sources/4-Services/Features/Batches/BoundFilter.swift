import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralWorkflows

/// The filter of a batch job, which may end in the runs that its preview has selected: `FILTER WITHIN 'selection'`.
///
/// As a clause of the filter, the selection fits into Temporal's request, and a node that does not know it refuses the job.
/// It has the hexadecimal `ConfirmedRuns` of each shard, joined by dots.
struct BoundFilter {
    private static let keyword = " WITHIN '"
    private static let digits = Array("0123456789abcdef".utf8)

    private(set) var query: String
    /// Empty: the job takes whatever matches at its start.
    private(set) var confirmed: [ConfirmedRuns] = []

    init(_ text: String) throws(FilterProblem) {
        query = text
        let (bytes, quote) = (Array(text.utf8), UInt8(ascii: "'"))
        guard bytes.last == quote, let opening = bytes.dropLast().lastIndex(of: quote),
            bytes[...opening].suffix(Self.keyword.utf8.count).elementsEqual(Self.keyword.utf8)
        else { return }
        query = String(decoding: bytes[...opening].dropLast(Self.keyword.utf8.count), as: UTF8.self)
        let parts = bytes[(opening + 1)...].dropLast().split(separator: UInt8(ascii: "."))
        confirmed = parts.prefix(HashRange.shardCountMax).compactMap(Self.runs)
        guard !parts.isEmpty, confirmed.count == parts.count else {
            throw .invalid("the text behind WITHIN is no selection of SelectBatchRuns: preview the job again")
        }
    }

    static func selection(of runs: ConfirmedRuns) -> String {
        String(decoding: runs.encoded().flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] }, as: UTF8.self)
    }

    private static func runs(_ text: ArraySlice<UInt8>) -> ConfirmedRuns? {
        let halves = text.compactMap(\.hexDigitValue)
        guard halves.count == text.count, halves.count.isMultiple(of: 2) else { return nil }
        let bytes = stride(from: 0, to: halves.count, by: 2).map { halves[$0] << 4 | halves[$0 + 1] }
        guard let runs = try? ConfirmedRuns(decoding: bytes), let selection = runs.selection,
            ListPosition(token: runs.position?.encoded() ?? []) != nil,
            selection.count == Int64(selection.runs.count), selection.count <= Int64(BatchSelection.runCountMax),
            selection.count <= runs.totalCount, runs.totalCount <= Int64(UInt32.max)
        else { return nil }
        return runs
    }
}

// The preview that a job can be bound to.
extension BatchCalls {
    func selectBatchRuns(_ call: any ServiceCall, _ request: SelectBatchRunsRequest) {
        if case .unrecognized(let number) = request.reach {
            return call.fail(.invalidArgument, "a batch job has no reach \(number)")
        }
        let lists = VisibilityCalls(workflows: workflows, kind: request.isOfActivities ? .activity : .workflow)
        let countMax = BatchSelection.runCountMax
        lists.search(forJob: request.query, in: request.namespaceName, for: call) {
            search, filter throws(StorageError) -> Result<SelectBatchRunsResponse, FilterProblem> in
            let runs = try ConfirmedRuns(matching: request.reach.narrowing(filter), search, countMax: countMax)
            if let problem = runs.problem(with: filter, in: search.scope) { return .failure(problem) }
            var response = SelectBatchRunsResponse(count: UInt64(clamping: runs.totalCount))
            var hash = StableHash()
            hash.add(response.count)
            for run in runs.selection?.runs.ordered() ?? [] { hash.add(run.rawValue) }
            (response.selection, response.digest) = (BoundFilter.selection(of: runs), Self.digest(hash))
            return .success(response)
        } completion: { result in
            if let response = call.accept(result) { call.respond(response) }
        }
    }

    static func digest(_ hash: StableHash) -> String { String(hash.mixed >> 16, radix: 16) }
}
