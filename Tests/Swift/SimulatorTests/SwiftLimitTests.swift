import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralRemoteRuntime
import RaftoralRuntime
import RaftoralStorageTesting
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@testable import RaftoralSimulator

/// The bodies of steps, as the outside world sees them. The simulation has one thread.
private final class Service: @unchecked Sendable {
    struct Attempt {
        let run: String
        let number: UInt32
        let host: String
        let time: Nanoseconds

        var key: String { String(run.prefix(1)) }
    }

    private let world: SimulatedWorld
    private(set) var begun: [Attempt] = []
    private(set) var open: [Attempt] = []
    private(set) var done: [String] = []
    private(set) var openCountMax = 0
    private(set) var openCountPerKeyMax = 0

    init(_ world: SimulatedWorld) { self.world = world }

    /// Between the beginnings of attempts.
    var gaps: [Nanoseconds] { zip(begun, begun.dropFirst()).map { $1.time - $0.time } }

    /// A run whose id ends with `!` always fails.
    func serve(_ context: WorkflowContext, _ key: String, milliseconds: Int) async throws {
        let attempt = Attempt(
            run: context.workflowID, number: key.attempt, host: world.current?.host ?? "", time: world.now)
        begun.append(attempt)
        open.append(attempt)
        openCountMax = max(openCountMax, open.count)
        openCountPerKeyMax = max(openCountPerKeyMax, open.count { $0.key == attempt.key })
        defer { open.removeAll { $0.run == attempt.run && $0.time == attempt.time } }
        try await context.pause(for: .milliseconds(milliseconds))
        if attempt.run.hasSuffix("!") { throw RetryLater(delay: .milliseconds(10)) }
        done.append(attempt.run)
    }

    func lose(_ host: String) { open.removeAll { $0.host == host } }
}

/// What one release of an app declares. 0: nothing.
private protocol Release: Sendable { static var value: Int { get } }
private enum Old: Release { static let value = 3 }
private enum New: Release { static let value = 1 }
private enum Bare: Release { static let value = 0 }

private struct Digest<Build: Release>: Workflow {
    static var workflowType: String { "digest" }
    static var runLimit: WorkflowLimit { WorkflowLimit(Build.value == 0 ? nil : Build.value) }
    static var stepQueues: [StepQueue] { Build.value == 0 ? [] : [StepQueue("mail", limit: Build.value)] }

    func run(_: Void, _ context: Context<Self>) async throws {}
}

private struct Reminder<Build: Release>: Workflow {
    static var workflowType: String { "reminder" }
    static var schedule: WorkflowSchedule { .every(.seconds(10 * Build.value), overlap: .wait) }
    let service: Service

    func run(_: Void, _ context: Context<Self>) async throws {
        try await context.step("remind") { try await service.serve(context, $0, milliseconds: 1) }
    }
}

/// Each rule holds for code in nodes, and for code in workers.
final class SwiftLimitTests: ClusterOfShards {
    private enum Kind { case node, worker }

    private var kind = Kind.node
    private var ownNamespace = defaultNamespace
    private var registryOfSpares = WorkflowRegistry()
    private var ends: [String: () -> Void] = [:]
    private var hostCount = 0
    private lazy var service = Service(world)

    override var namespace: String { ownNamespace }
    override var registry: WorkflowRegistry { registryOfSpares }

    /// Most runs that wait are parked.
    override var limits: Limits {
        var limits = TestMachine.limits
        limits.workflow.executingRunCountMax = 4
        return limits
    }

    override func tearDown() {
        for name in ends.keys.sorted() { kill(name) }
        super.tearDown()
    }

    @discardableResult
    private func startHost(_ registry: WorkflowRegistry) throws -> String {
        hostCount += 1
        let name = "host\(hostCount)"
        switch kind {
        case .node:
            let machine = TestMachine(disk: FaultDisk(seed: 3), network: network, host: name)
            (machine.registry, machine.limits, machine.group) = (registry, limits, .firstWorkflows)
            _ = try XCTUnwrap(machine.start(peers: machines.map(\.address), untilItLeads: false)).get()
            ends[name] = { machine.end() }
        case .worker:
            let loop = SimulatedLoop(world: world, host: name)
            var (options, limits) = (WorkerOptions(), Limits())
            options.identity = name
            limits.workflow.executingRunCountMax = 4
            let environment = loop.environment(
                network: network.interface(of: loop), disk: MachineDisk(.init(), liesAboutSync: false),
                randomSeed: UInt64(hostCount))
            let runtime = RemoteRuntime(
                peers: machines.map(\.address), namespace: namespace, registry: registry, environment: environment,
                logger: .silent, limits: limits, options: options)
            network.hostUp(name)
            loop.deliver { runtime.start() }
            ends[name] = { [network] in
                network.hostDown(loop, silently: false)
                loop.crash(endWork: { for body in $0 { body() } }, lastRites: runtime.abandon)
            }
        }
        letTimePass(.seconds(2))
        return name
    }

    private func kill(_ host: String) {
        ends.removeValue(forKey: host)?()
        service.lose(host)
    }

    /// The workflow `send` has one step in the queue. Its input is the time that the body takes.
    private func sending(in queue: StepQueue) -> WorkflowRegistry {
        var registry = WorkflowRegistry()
        registry.app = "shop"
        registry.declare(queue)
        registry.register("send") { [service] (context, milliseconds: Int) in
            try await context.step("send", retry: RetryPolicy(attemptCountMax: 3), queue: queue) {
                try await service.serve(context, $0, milliseconds: milliseconds)
            }
        }
        return registry
    }

    /// The first letter of an id is the key of its run.
    private func send(_ ids: [String], milliseconds: Int) throws {
        for id in ids {
            let key = Payload(data: Array("\"\(id.prefix(1))\"".utf8))
            try call(
                StartWorkflowRequest(
                    workflowID: id, type: "send", input: Payload(data: Array("\(milliseconds)".utf8)),
                    namespace: namespace, options: RunOptions(searchAttributes: [SDKName.keyAttribute: key])))
        }
    }

    private func ids(_ key: String, _ count: Int) -> [String] { (1...count).map { "\(key)\($0)" } }

    private func usage() throws -> [UInt64] {
        try call(ListLimitsRequest(namespace: namespace)).limits.prefix(1).flatMap {
            [$0.runningCount, $0.waitingCount]
        }
    }

    private func waitForSteps(_ count: Int, line: UInt = #line) {
        waitUntil("\(count) steps are done", line: line) { service.done.count >= count }
    }

    // MARK: - Step queues

    private func checkLimitsAndTurns(in kind: Kind) throws {
        self.kind = kind
        for _ in 1...2 { try startHost(sending(in: StepQueue("mail", limit: 3, limitPerKey: 2))) }
        try send(ids("a", 16) + ids("b", 2) + ids("c", 2), milliseconds: 3_000)
        letTimePass(.milliseconds(500))
        XCTAssertEqual(try usage(), [3, 17])
        waitForSteps(5)
        // The next leader finds the waiting steps in its store.
        try leader().end()
        waitForSteps(20)
        XCTAssertEqual([service.openCountMax, service.openCountPerKeyMax, service.begun.count], [3, 2, 20])
        XCTAssertEqual(
            service.begun.prefix(10).count { $0.key != "a" }, 4, "the backlog of one key holds up the others")
        letTimePass(.seconds(1))
        XCTAssertEqual(try usage(), [0, 0])
    }

    func testKeysTakeTurnsWithinTheLimits_inNodes() throws { try checkLimitsAndTurns(in: .node) }
    func testKeysTakeTurnsWithinTheLimits_inWorkers() throws { try checkLimitsAndTurns(in: .worker) }

    private func checkLoss(in kind: Kind) throws {
        self.kind = kind
        let registry = sending(in: StepQueue("mail", limit: 2))
        let first = try startHost(registry)
        try send(ids("a", 8), milliseconds: 4_000)
        waitUntil("the slots are in use") { service.open.count == 2 }
        try startHost(registry)
        kill(first)
        waitForSteps(8)
        XCTAssertEqual([service.openCountMax, service.begun.count], [2, 10])
        XCTAssertEqual(service.done.sorted(), ids("a", 8))
    }

    func testALostOwnerFreesItsSlots_inNodes() throws { try checkLoss(in: .node) }
    func testALostOwnerFreesItsSlots_inWorkers() throws { try checkLoss(in: .worker) }

    private func checkOutage(in kind: Kind) throws {
        self.kind = kind
        let registry = sending(in: StepQueue("mail", rate: 1))
        let first = try startHost(registry)
        try send(ids("a", 24), milliseconds: 1)
        waitForSteps(8)
        letTimePass(.milliseconds(300))
        XCTAssertGreaterThan(service.gaps.min() ?? 0, .milliseconds(900))
        XCTAssertLessThan(service.gaps.max() ?? .max, .milliseconds(1_100))
        kill(first)
        letTimePass(.seconds(30))
        try startHost(registry)
        waitForSteps(24)
        let times = service.begun.map(\.time)
        XCTAssertGreaterThan(zip(times, times.dropFirst(3)).map { $1 - $0 }.min() ?? 0, .milliseconds(900))
        XCTAssertEqual(service.begun.count, 24)
    }

    func testARateHoldsAlsoAfterAnOutageOfAllHosts_inNodes() throws { try checkOutage(in: .node) }
    func testARateHoldsAlsoAfterAnOutageOfAllHosts_inWorkers() throws { try checkOutage(in: .worker) }

    func testStepsAndActivitiesShareARate() throws {
        try startHost(sending(in: StepQueue("mail", rate: 1)))
        for id in ids("b", 6) {
            try call(
                Temporal.StartActivityExecutionRequest(
                    namespace: namespace, requestID: id, activityID: id, activityType: .init(name: "send"),
                    taskQueue: .init(name: "mail"), startToCloseTimeout: .init(seconds: 3_600)))
        }
        try send(ids("a", 6), milliseconds: 1)
        let polled = try (1...6).map { _ in
            let poll = Temporal.PollActivityTaskQueueRequest(namespace: namespace, taskQueue: .init(name: "mail"))
            XCTAssertFalse(try call(poll).taskToken.isEmpty)
            return world.now
        }
        waitForSteps(6)
        let steps = service.begun.map(\.time)
        let times = (polled + steps).sorted()
        XCTAssertGreaterThan(zip(times, times.dropFirst()).map { $1 - $0 }.min() ?? 0, .milliseconds(800))
        XCTAssertLessThan(max(polled[2], steps[2]), min(polled[5], steps[5]), "they do not take turns")
    }

    private func checkRetries(in kind: Kind) throws {
        self.kind = kind
        try startHost(sending(in: StepQueue("mail", limit: 1)))
        let failing = ids("a", 7).map { $0 + "!" }
        try send(failing, milliseconds: 1_000)
        waitUntil("all attempts are made") { service.begun.count >= 21 }
        letTimePass(.seconds(10))
        // A run that is parked between its attempts still counts them, and a paused step has no slot.
        for id in failing { XCTAssertEqual(service.begun.filter { $0.run == id }.map(\.number), [1, 2, 3], id) }
        XCTAssertEqual(service.openCountMax, 1)
        XCTAssertEqual(try usage(), [0, 0])
    }

    func testEachAttemptWaitsAnew_inNodes() throws { try checkRetries(in: .node) }
    func testEachAttemptWaitsAnew_inWorkers() throws { try checkRetries(in: .worker) }

    private func checkShards(in kind: Kind) throws {
        self.kind = kind
        ownNamespace = "shop"
        let registry = sending(in: StepQueue("mail", limit: 2, rate: 4))
        if kind == .node { registryOfSpares = registry }
        let groups = try spread()
        try startHost(registry)
        let all = try (0..<12).map { try id("a\($0)", ownedBy: groups[$0 % 2]) }
        try send(all, milliseconds: 2_000)
        waitForSteps(2)
        try halve(groups[1])
        waitForSteps(12)
        XCTAssertEqual(service.openCountMax, 2)
        XCTAssertEqual(Set(service.done), Set(all))
    }

    func testALimitHoldsForAllShardsAndThroughASplit_inNodes() throws { try checkShards(in: .node) }
    func testALimitHoldsForAllShardsAndThroughASplit_inWorkers() throws { try checkShards(in: .worker) }

    // MARK: - Deploys

    private func deploy<Build: Release>(_: Build.Type) throws -> String {
        var registry = WorkflowRegistry()
        registry.app = "shop"
        registry.register(Digest<Build>())
        if Build.value > 0 { registry.register(Reminder<Build>(service: service)) }
        return try startHost(registry)
    }

    /// The limit of the workflow, that of the step queue, and the interval of the schedule in tens of seconds.
    private func values() throws -> [Int] {
        let limits = try call(ListLimitsRequest()).limits.map(\.limit)
        let schedule = try? call(Temporal.DescribeScheduleRequest(scheduleID: "shop/reminder")).schedule
        let seconds: Int64 = schedule?.spec?.interval.first?.interval?.seconds ?? 0
        let counts = [limits.first { $0.type == "digest" }, limits.first { $0.taskQueue == "mail" }]
        return counts.map { Int($0?.count ?? 0) } + [Int(seconds / 10)]
    }

    private func checkDeploys(in kind: Kind) throws {
        self.kind = kind
        let old = try deploy(Old.self)
        XCTAssertEqual(try values(), [3, 3, 3], "additions apply at once")
        let new = try deploy(New.self)
        letTimePass(.seconds(40))
        XCTAssertEqual(try values(), [3, 3, 3], "two versions run side by side")
        XCTAssertFalse(service.done.isEmpty, "the schedule has not acted")
        try call(SetLimitRequest(limit: .init(taskQueue: "mail", count: 7)))
        kill(old)
        letTimePass(.seconds(40))
        XCTAssertEqual(try values(), [1, 7, 1], "all hosts agree, and the override stays")
        _ = try deploy(Bare.self)
        kill(new)
        try call(LiftOverrideRequest(name: "queue/mail/limit"))
        letTimePass(.seconds(40))
        XCTAssertEqual(try values(), [0, 0, 0], "the code has none of them")
    }

    func testAnAppOfAnSDKLeavesTheDeclarationsOfItsNamesakeInSwift() throws {
        kind = .worker
        kill(try deploy(Old.self))
        for _ in 1...15 {
            try call(DeclareRequest(app: "shop", identity: "python", workerKey: "python"))
            letTimePass(.seconds(5))
        }
        XCTAssertEqual(try values(), [3, 3, 3])
    }

    func testDeclarationsFollowTheCodeWhenAllHostsAgree_inNodes() throws { try checkDeploys(in: .node) }
    func testDeclarationsFollowTheCodeWhenAllHostsAgree_inWorkers() throws { try checkDeploys(in: .worker) }
}
