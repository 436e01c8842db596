import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralTransport
import RaftoralWorkflows

/// What a call does about one run.
struct RunChange: Sendable {
    let workflowID: String
    /// It stands unless a command has another result.
    var result: ImportResult
    var commands: ArraySlice<ExecutionCommand> = []
    /// The time zone of its cron schedule.
    var zone: String?
}

/// Proposes the changes of one call, and answers it. Proposals that are repeated for a new leader may change their order, so each
/// workflow id has one command in flight. Each command is admitted like a start, and so yields to workers and to other namespaces.
final class RunProposals: WrappingCall {
    /// Workflow ids for which one call of an import has a command in flight.
    private static let flyingCountMax = 256

    let wrapped: any ServiceCall
    private let group: any Group
    private let admission: Admission
    private let namespace: String
    private var changes: [RunChange]
    /// For each workflow id that has not begun, the indexes of its changes.
    private var waiting: Deque<[Int]> = []
    private var openCount = 0
    private var hasFailed = false

    init(
        _ changes: [RunChange], in namespace: String, for call: any ServiceCall, _ group: any Group,
        _ admission: Admission
    ) {
        (self.changes, self.namespace, wrapped, self.group, self.admission) = (
            changes, namespace, call, group, admission
        )
        var places: [UTF8Key: Int] = [:]
        for (index, change) in changes.enumerated() {
            // The calls of an object follow its state.
            let id = UTF8Key(ObjectID.text(ofCall: change.workflowID) ?? change.workflowID)
            let place = places[id] ?? waiting.count
            if change.commands.isEmpty { continue }
            if place == waiting.count { waiting.append([]) }
            places[id] = place
            waiting[place].append(index)
        }
    }

    var isCancelled: Bool { hasFailed || wrapped.isCancelled }

    func fail(_ status: GRPCStatus) {
        hasFailed = true
        wrapped.fail(status)
    }

    func advance() {
        if openCount == 0, waiting.isEmpty {
            return wrapped.respond(ImportRunsResponse(results: changes.map(\.result)))
        }
        while openCount < Self.flyingCountMax, let indexes = waiting.popFirst() {
            openCount += 1
            propose(indexes[...])
        }
    }

    private func propose(_ indexes: ArraySlice<Int>) {
        guard !isCancelled else { return }
        let indexes = indexes.drop { changes[$0].commands.isEmpty }
        guard let index = indexes.first, let command = changes[index].commands.popFirst() else {
            openCount -= 1
            return advance()
        }
        let proceed = { [self] in
            group.propose(command, in: namespace) { [self] result in
                record(result, of: command, at: index)
                propose(indexes)
            }
        }
        if admission.pass(.start, of: namespace, proceed) { return }
        admission.wait(self, .start, of: namespace, byteCount: 0, proceed: proceed)
    }

    private func record(_ result: Result<ExecutionResult, CommandError>, of command: ExecutionCommand, at index: Int) {
        if case .success(.refused(let rejection)) = result, let problem = rejection.problem(ofRunIn: command) {
            reached("an import's command is refused for one run")
            (changes[index].result, changes[index].commands) = (ImportResult(refusing: problem), [])
        } else if case .imported(let arrival)? = succeeded(result) {
            changes[index].result.outcome =
                switch arrival {
                case .ended: .ended
                case .held: .held
                case .present: .present
                case .expired: .expired
                }
        }
    }
}

extension ExecutionRejection {
    /// Returns nil if the rejection concerns the whole call, as a stale epoch does.
    fileprivate func problem(ofRunIn command: ExecutionCommand) -> String? {
        if case .resetPiece = command { return nil }
        // The caller repeats the call, and by then the shard may have a larger share of the quota.
        if self == .awaitsRoom { return nil }
        switch self {
        case .invalid(let reason), .exists(let reason), .exhausted(let reason), .notFound(let reason): return reason
        case .precondition(let reason):
            switch command {
            case .releaseRun, .discardRun: return reason
            default: return nil
            }
        default: return nil
        }
    }
}

extension ImportResult {
    init(refusing problem: String, eventID: Int64 = 0) {
        self.init(outcome: .refused, problem: problem.shortened(to: ImportCalls.problemByteCountMax), eventID: eventID)
    }
}
