import RaftoralBase
import RaftoralEngineMessages
import RaftoralStorage
import RaftoralTemporalMessages

// The store has only the present: what a run waited for, or which attributes it had, is gone when the job reaches it. So the job
// keeps the runs that matched at its start.
extension BatchSelection {
    /// Runs that a batch job selects at its start. It finds further ones by applying its filter again when it reaches them.
    static let runCountMax = 100_000

    init(runs: [Int64]) {
        var (writer, last): (ByteWriter, Int64) = (ByteWriter(), 0)
        for run in runs {
            let difference = run &- last
            writer.append(varint: UInt64(bitPattern: (difference << 1) ^ (difference >> 63)))
            last = run
        }
        self.init(count: Int64(runs.count), differences: writer.bytes)
    }

    var runs: [LogIndex] {
        var (reader, last, runs): (ByteReader, UInt64, [LogIndex]) = (ByteReader(differences), 0, [])
        while let value = try? reader.varint() {
            last &+= (value >> 1) ^ (0 &- (value & 1))
            runs.append(LogIndex(last))
        }
        return runs
    }
}

extension ExecutionCommand.StartBatch {
    /// Counts the runs that the job is for, and selects the first ones.
    /// - Parameter countMax: 0 below protocol level 8.
    mutating func select(_ filter: Condition, _ search: RunSearch, countMax: Int) throws(StorageError) {
        let isForRunning = request.operation?.takesEndedRuns != true
        let condition: Condition =
            isForRunning ? .all(filter.conjuncts + [.status(in: [.running])]) : request.forEndedRuns(filter)
        var runs: [Int64] = []
        var walk = try RunSearch.Walk(search, condition, columns: "run", from: nil)
        if countMax > 0 {
            _ = try walk.advance(over: try RunPlanner(search).sources(for: condition).best, firstCount: .max) { row in
                runs.append(row.integer(0))
                return runs.count < countMax
            }
            selection = BatchSelection(runs: runs)
        }
        position = runs.isEmpty ? try search.beginning() : walk.position
        totalCount = runs.count < countMax ? Int64(runs.count) : try search.count(condition).values.reduce(0, +)
    }
}

extension Temporal.StartBatchOperationRequest {
    /// A reset of an earlier run would throw its workflow back, and repeat the work of all later ones.
    func forEndedRuns(_ filter: Condition) -> Condition {
        operation?.type == .resetWorkflow ? filter.withoutSuccessors : filter
    }
}

extension Logic<Term> {
    var withoutSuccessors: Self { .all(conjuncts + [.term(Term(subject: .hasSuccessor(.oneOf([.integer(0)]))))]) }

    /// For runs that were open at the start of a job, and may have ended since.
    var takingRunsAsOpen: Self {
        switch self {
        case .all(let parts): return .all(parts.map(\.takingRunsAsOpen))
        case .any(let parts): return .any(parts.map(\.takingRunsAsOpen))
        case .term(let term):
            let holds: Bool
            switch term.subject {
            case .column(.status, let test): holds = test.passes(.integer(1))
            case .hasSuccessor(let test): holds = test.passes(.integer(0))
            case .waits: holds = true
            case .column(.close, .isSet), .column(.duration, .isSet): holds = false
            case .column(.close, .range(_, let upper)): holds = upper == nil
            case .column(.duration, _): return .any([])
            default: return self
            }
            return holds != term.isNegated ? .all([]) : .any([])
        }
    }
}
