import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

/// What a worker has to tell the leader of one shard, and the commands that await their outcomes. Its runs bound all of it.
struct Outbox {
    /// Commands, releases and reports of trouble that a Swift worker sends in one call.
    static let batchCountMax = 4_096
    /// What a Swift worker sends in one call, unless a single command is larger.
    static let batchByteCountMax = 512 << 10
    /// Commands that a Swift worker has sent to one shard, and that await their outcomes. Further ones wait in the worker.
    static let openCommandCountMax = 32_768

    typealias Completion = (ProposalOutcome) -> Void

    private var commands: Deque<(command: Command, byteCount: Int, completion: Completion)> = []
    private var releases: Deque<RunRelease> = []
    private var troubles: Deque<TroubleReport> = []
    private var open: [UInt64: Completion] = [:]
    private var lastNumber: UInt64 = 0
    /// The releases that the leader has not confirmed. One of an ended stream may yet be applied, so its run must not execute again.
    private(set) var unconfirmed: [RunID: RunRelease] = [:]

    var unsentCount: Int { commands.count }
    var hasNews: Bool { hasCommand || !releases.isEmpty || !troubles.isEmpty }
    private var hasCommand: Bool { !commands.isEmpty && open.count < Self.openCommandCountMax }

    mutating func add(_ command: Command, byteCount: Int, _ completion: @escaping Completion) {
        commands.append((command, byteCount, completion))
    }

    mutating func add(_ trouble: TroubleReport) { troubles.append(trouble) }

    mutating func add(_ release: RunRelease) {
        unconfirmed[release.runID] = release
        releases.append(release)
    }

    mutating func confirmRelease(of run: RunID) { unconfirmed[run] = nil }

    /// Moves one batch into the request.
    mutating func fill(_ request: inout ExchangeRunsRequest) {
        var room = Self.batchByteCountMax
        var count = 0
        func takes(_ byteCount: Int) -> Bool {
            guard count == 0 || count < Self.batchCountMax && byteCount <= room else { return false }
            count += 1
            room -= byteCount
            return true
        }
        // First, because a record that is proposed later ends the trouble at its position.
        while let trouble = troubles.first, takes(256 + trouble.message.utf8.count + trouble.step.utf8.count) {
            request.troubles.append(trouble)
            troubles.removeFirst()
        }
        while let release = releases.first, takes(64) {
            request.releases.append(release)
            releases.removeFirst()
        }
        while hasCommand, let next = commands.first, takes(next.byteCount) {
            lastNumber += 1
            open[lastNumber] = next.completion
            request.commands.append(NumberedCommand(number: lastNumber, command: next.command))
            commands.removeFirst()
        }
    }

    mutating func takeCompletion(of number: UInt64) -> Completion? { open.removeValue(forKey: number) }

    /// The stream has ended, so the releases are sent again. Returns the completions of the commands whose fate is unknown.
    mutating func restart() -> [Completion] {
        releases = []
        for (_, release) in unconfirmed.ordered(by: { $0.key < $1.key }) { releases.append(release) }
        defer { open = [:] }
        return open.ordered { $0.key < $1.key }.map(\.value)
    }
}
