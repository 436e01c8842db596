import RaftoralAuditor
import RaftoralBase
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

/// A client that draws options and calls for one feature. Nobody else touches its objects, so the auditor's models predict each
/// answer. Plans and the runs on rough machines play the same exercises.
///
/// A call is repeated until it has an answer, and a lost copy may act after later calls. A check must allow for that, or depend on
/// `doubtCount`. A check of order or duration depends on `isCalm`.
package final class Exercise {
    /// The run in which it takes part.
    package struct Host {
        let loop: SimulatedLoop
        package let environment: Environment
        let cluster: () -> Simulation
        /// A restore or a promotion may have undone acknowledged calls.
        var hasRewound: () -> Bool = { false }
        /// Trouble that the cluster's own notion of calm leaves out.
        var isTroubled: () -> Bool = { false }
        let onWait: (_ goal: String) -> Void
        package let onFailure: (_ detail: String) -> Void
    }

    /// The exercise has ended, has failed, or can predict nothing more.
    package struct Over: Error { package init() {} }

    /// Also the name of its task queue and of its workflow type, and the beginning of its ids.
    package let name: String
    package let host: Host
    package var namespace = defaultNamespace
    package var random: SeededRandom
    /// The authenticated caller of its calls.
    var principal: String?
    /// The client's writes whose outcome is unknown.
    package private(set) var doubtCount = 0
    /// False once only the deletion of its namespace is left.
    package var hasWorkers = true
    /// The cluster may refuse the commands of its workers.
    var mayFillHistories = false
    private var calmSince: Nanoseconds
    private var isDisturbed = false
    private var isOver = false
    private var connections: [Int: NodeConnection] = [:]
    private var workerCount = 0
    private var partners: [Exercise] = []

    /// A cluster that takes longer for a call is too slow for rules with a time.
    private static let promptCallTime = Nanoseconds.milliseconds(500)

    init(_ name: String, _ host: Host, seed: UInt64) {
        self.name = name
        self.host = host
        random = SeededRandom(seed: seed)
        calmSince = host.cluster().world.now
    }

    package var cluster: Simulation { host.cluster() }
    package var now: Nanoseconds { cluster.world.now }
    /// Nothing has gone wrong since the exercise began. Once false, it stays so.
    package var isCalm: Bool {
        if host.isTroubled() || !cluster.isCalm(since: calmSince) || !partners.allSatisfy(\.isCalm) { disturb() }
        return !isDisturbed
    }
    /// Some rules of order hold only within a shard.
    package var isSpread: Bool { cluster.checker.groups.spread.contains(namespace) }

    package func pick<Value>(_ values: Value...) -> Value { values[random.draw(0...values.count - 1)] }

    /// Ends the calm, for trouble that the calls of this class have not seen.
    func disturb() { isDisturbed = true }

    /// Returns a further client, for work in another namespace. It is closed with this one, and its troubles end the calm of this one.
    func addPartner(_ name: String) -> Exercise {
        let partner = Exercise(name, host, seed: random.next())
        partner.calmSince = calmSince
        partner.isDisturbed = isDisturbed
        partners.append(partner)
        return partner
    }

    package func close() {
        isOver = true
        for partner in partners { partner.close() }
        for (_, connection) in connections.sorted(by: { $0.key < $1.key }) { connection.close() }
    }

    // MARK: - Checks

    package func require(_ condition: Bool, _ problem: @autoclosure () -> String) throws {
        if !condition { try report(problem()) }
    }

    package func report(_ problem: String?) throws {
        guard let problem else { return }
        try checkIsOn()
        host.onFailure(problem)
        isOver = true
        throw Over()
    }

    package func expect<Value: Equatable>(_ subject: String, _ found: Value, is predicted: Value) throws {
        try require(found == predicted, Difference(subject, found, predicted).description)
    }

    /// The host reports a wait that outlasts the recovery from all faults.
    package func wait(
        for goal: @autoclosure () -> String, calmSeconds: UInt64 = 8, until isReached: () async throws -> Bool
    ) async throws {
        let begin = now
        var pause: UInt64 = 40
        while try await !isReached() {
            try checkIsOn()
            host.onWait(goal())
            try require(
                !isCalm || now < begin + .seconds(calmSeconds),
                "it has waited \(calmSeconds) s in a calm cluster for \(goal())")
            try await sleep(milliseconds: pause)
            pause = min(2 * pause, now < begin + .seconds(20) ? 500 : 3_000)
        }
    }

    package func wait<Value: Equatable>(
        for subject: String, toBe predicted: Value, calmSeconds: UInt64 = 8, _ read: () async throws -> Value
    ) async throws {
        var found = predicted
        try await wait(for: "\(subject) to be \(predicted), not \(found)", calmSeconds: calmSeconds) {
            found = try await read()
            return found == predicted
        }
    }

    package func sleep(milliseconds: UInt64) async throws {
        await completed { resume in
            _ = host.environment.clock.schedule(after: .milliseconds(milliseconds)) { resume(()) }
        }
        try checkIsOn()
    }

    /// A group's clock that is ahead of its leader's time of day stands still for about 10 ms once a second: see `ClusterClock.lead`.
    package func waitForLaterTimestamp() async throws { try await sleep(milliseconds: 20) }

    /// Lets the last fault pass, if that takes only a moment. Call it before anything else.
    package func awaitCalm() async throws {
        let time = cluster.disturbedUntil + Simulation.settlingTime
        if now < time, cluster.disturbedUntil <= now { try await sleep(milliseconds: (time - now) / 1_000_000 + 1) }
        calmSince = now
    }

    private func checkIsOn() throws { if isOver || host.hasRewound() { throw Over() } }

    // MARK: - Calls

    /// - Parameter line: calls with the same number share a connection. The client has 0, and workers have negative ones.
    /// - Parameter isExpected: any other lasting failure breaks the rule.
    package func call<Request: MethodRequest>(
        _ request: Request, line: Int = 0, isPoll: Bool = false, isExpected: (GRPCStatus) -> Bool
    ) async throws -> Result<Request.Answer, GRPCStatus> {
        var pause: UInt64 = 100
        while true {
            let begin = now
            let result = try await attempt(request, line: line)
            guard line >= 0 || hasWorkers else { throw Over() }
            if !isPoll, now - begin > Self.promptCallTime { isDisturbed = true }
            guard case .failure(let status) = result, !isExpected(status) else { return result }
            try require(status.isPassing, "\(Request.methodPath) fails: \(status)")
            isDisturbed = true
            if line >= 0 {
                if Outside.writingPaths.contains(Request.methodPath) { doubtCount += 1 }
                host.onWait("the answer to \(Request.methodPath), after \(status)")
            }
            try await sleep(milliseconds: random.draw(pause / 4...pause))
            pause = min(2 * pause, 2_000)
        }
    }

    func attempt<Request: MethodRequest>(_ request: Request, line: Int) async throws -> Result<
        Request.Answer, GRPCStatus
    > {
        try checkIsOn()
        let connection =
            connections[line] ?? NodeConnection(cluster, host.environment, random: SeededRandom(seed: random.next()))
        connections[line] = connection
        connection.caller = principal
        var result = Result<Request.Answer, GRPCStatus>.failure(GRPCStatus(.unavailable, "no node has an address"))
        await completed { (resume: @escaping (()) -> Void) in
            let call = connection.call(
                Request.methodPath, request, Request.Answer.self, timeout: NodeConnection.callTimeout
            ) {
                result = $0
                resume(())
            }
            if call == nil { resume(()) }
        }
        try checkIsOn()
        return result
    }

    @discardableResult
    package func send<Request: MethodRequest>(_ request: Request) async throws -> Request.Answer {
        try await call(request) { _ in false }.get()
    }

    /// Returns nil if the call is refused with this code.
    @discardableResult
    package func send<Request: MethodRequest>(_ request: Request, unless code: GRPCCode, line: Int = 0) async throws
        -> Request.Answer?
    {
        let result = try await call(request, line: line) { $0.code == code }
        return try? result.get()
    }

    package func expectRefusal<Request: MethodRequest>(of request: Request, with code: GRPCCode) async throws {
        try require(await send(request, unless: code) == nil, "\(Request.methodPath) succeeds, predicted \(code)")
    }

    package func spawn(_ body: @escaping () async throws -> Void) { host.loop.run { try? await body() } }

    /// Keeps one poll open until the exercise ends, and handles the answers side by side.
    func serve<Request: MethodRequest>(_ poll: Request, _ handle: @escaping (Request.Answer) async throws -> Void) {
        workerCount += 1
        spawn { [self, line = -1 - workerCount] in
            while true {
                let task = try await call(poll, line: line, isPoll: true) { _ in false }.get()
                spawn { try await handle(task) }
                try await sleep(milliseconds: 1)
            }
        }
    }

    /// Sends a worker's answer. Returns nil if its task is over.
    @discardableResult
    func answer<Request: MethodRequest>(_ request: Request) async throws -> Request.Answer? {
        let result = try await call(request, line: -1) {
            $0.code == .notFound || $0.message == "UnhandledCommand"
                || mayFillHistories && $0.code == .invalidArgument
        }
        return try? result.get()
    }
}
