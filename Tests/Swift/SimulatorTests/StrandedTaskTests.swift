import RaftoralBase
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// No attempt of an activity is spent on a worker whose node has a disk that hangs.
final class StrandedTaskTests: ClusterOfThree {
    private typealias Path = TemporalWorkflowServicePath
    private let queue = Temporal.TaskQueue(name: "q", kind: .normal)
    private var callers: [TestCaller] = []
    private var completed: Result<[UInt8], GRPCStatus>?

    override var idlesAfterJoins: Bool { false }

    override func setUp() {
        super.setUp()
        letTimePass(.seconds(5))
    }

    override func tearDown() {
        for caller in callers { caller.end() }
        super.tearDown()
    }

    private var poll: [UInt8] {
        Temporal.PollActivityTaskQueueRequest(namespace: "default", taskQueue: queue, identity: "w1").encoded()
    }

    private func caller(of machine: TestMachine) -> TestCaller {
        callers.append(TestCaller(of: machine, network, host: "caller\(callers.count)"))
        return callers[callers.count - 1]
    }

    private func call(_ path: String, _ request: [UInt8], at machine: TestMachine) throws -> [UInt8] {
        var answer: Result<[UInt8], GRPCStatus>?
        caller(of: machine).ask(path, request) { answer = $0 }
        waitUntil("\(path) is answered") { answer != nil }
        return try XCTUnwrap(answer).get()
    }

    /// The worker at the first of these nodes polls, and schedules the activity just after their disks have begun to hang.
    private func scheduleActivity(hanging victims: [TestMachine], isEager: Bool, polls: Bool, attempts: Int32 = 1)
        throws
    {
        let start = Temporal.StartWorkflowExecutionRequest(
            namespace: "default", workflowID: "w", workflowType: .init(name: "t"), taskQueue: queue, requestID: "r",
            requestEagerExecution: true)
        let started = try Temporal.StartWorkflowExecutionResponse(
            decoding: call(Path.startWorkflowExecution, start.encoded(), at: victims[0]))
        let worker = caller(of: victims[0])
        if polls {
            worker.ask(Path.pollActivityTaskQueue, poll) { XCTAssertEqual((try? $0.get()) ?? [], []) }
        }
        letTimePass(.seconds(1))
        for victim in victims { victim.stallsLog = true }
        let activity = Temporal.ScheduleActivityTaskCommandAttributes(
            activityID: "pay", activityType: .init(name: "pay"), taskQueue: queue,
            startToCloseTimeout: .init(seconds: 10), retryPolicy: .init(maximumAttempts: attempts),
            requestEagerExecution: isEager)
        let completion = Temporal.RespondWorkflowTaskCompletedRequest(
            taskToken: try XCTUnwrap(started.eagerWorkflowTask).taskToken,
            commands: [
                .init(commandType: .scheduleActivityTask, attributes: .scheduleActivityTaskCommandAttributes(activity))
            ],
            namespace: "default")
        worker.ask(Path.respondWorkflowTaskCompleted, completion.encoded()) { [weak self] in self?.completed = $0 }
        letTimePass(.seconds(1))
    }

    private func assertFirstAttemptArrives(at machine: TestMachine?) throws {
        let task = try Temporal.PollActivityTaskQueueResponse(
            decoding: call(Path.pollActivityTaskQueue, poll, at: XCTUnwrap(machine)))
        XCTAssertEqual(task.activityID, "pay")
        XCTAssertEqual(task.attempt, 1)
    }

    private func assertEagerAttemptArrives(hanging victim: TestMachine) throws {
        try scheduleActivity(hanging: [victim], isEager: true, polls: false, attempts: 2)
        waitUntil("the completion is answered") { completed != nil }
        let tasks = try Temporal.RespondWorkflowTaskCompletedResponse(decoding: XCTUnwrap(completed).get())
            .activityTasks
        XCTAssertEqual(tasks.map(\.attempt), [1])
        victim.stallsLog = false
        letTimePass(.seconds(2))
        let report = Temporal.RespondActivityTaskCompletedRequest(
            taskToken: try XCTUnwrap(tasks.first).taskToken, namespace: "default")
        _ = try call(Path.respondActivityTaskCompleted, report.encoded(), at: leader())
    }

    func test_aFollowerGetsAnEagerAttemptFromItsLeader() throws {
        let leader = try leader()
        try assertEagerAttemptArrives(hanging: XCTUnwrap(machines.first { $0 !== leader }))
    }

    func test_aFormerLeaderGetsAnEagerAttemptFromTheNext() throws { try assertEagerAttemptArrives(hanging: leader()) }

    func test_aFollowerTakesNoSingleAttemptEagerly() throws {
        let leader = try leader()
        try scheduleActivity(hanging: [XCTUnwrap(machines.first { $0 !== leader })], isEager: true, polls: false)
        try assertFirstAttemptArrives(at: leader)
    }

    func test_theNextLeaderTakesBackWhatTheFormerCannotDeliver() throws {
        let former = try leader()
        try scheduleActivity(hanging: [former], isEager: false, polls: true)
        try assertFirstAttemptArrives(at: machines.first { $0 !== former })
        former.stallsLog = false
        letTimePass(.seconds(2))
    }

    func test_aHandOutThatIsCommittedMinutesLaterGoesBack() throws {
        let leader = try leader()
        try scheduleActivity(hanging: [leader] + machines.filter { $0 !== leader }, isEager: false, polls: true)
        for _ in 0..<3 { letTimePass(.seconds(50)) }
        for machine in machines { machine.stallsLog = false }
        letTimePass(.seconds(5))
        try assertFirstAttemptArrives(at: leader)
    }
}
