import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@testable import RaftoralEngine
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator
@testable import RaftoralWorkflows

/// Tests whose workers keep polls open in a spread namespace.
class ClusterOfLobbies: ClusterOfShards {
    /// Keeps some calls open, and collects their answers.
    final class Worker<Request: MethodRequest> {
        let caller: TestCaller
        private(set) var answers: [Request.Answer] = []
        private(set) var emptyCount = 0
        private(set) var failures: [GRPCCode] = []

        init(_ caller: TestCaller) { self.caller = caller }

        func ask(_ request: Request, repeats: Bool = false) {
            caller.ask(Request.methodPath, request.encoded()) { [self] result in
                switch result {
                case .success([]): emptyCount += 1
                case .success(let bytes):
                    if let answer = try? Request.Answer(decoding: bytes) { answers.append(answer) }
                case .failure(let status): return failures.append(status.code)
                }
                if repeats { ask(request, repeats: true) }
            }
        }
    }

    private var callers: [TestCaller] = []

    override var limits: Limits {
        var limits = super.limits
        limits.node.pollCountMax = 64
        return limits
    }

    override func tearDown() {
        for caller in callers { caller.end() }
        super.tearDown()
    }

    func open<Request>(
        _ request: Request, count: Int = 1, repeats: Bool = false, at machine: TestMachine? = nil
    )
        -> Worker<Request>
    {
        let worker = Worker<Request>(TestCaller(of: machine ?? machines[0], network, host: "worker\(callers.count)"))
        callers.append(worker.caller)
        for _ in 0..<count { worker.ask(request, repeats: repeats) }
        letTimePass(.milliseconds(200))
        return worker
    }

    func poll(by worker: String = "ada", isSticky: Bool = false) -> Temporal.PollWorkflowTaskQueueRequest {
        .init(
            namespace: namespace, taskQueue: isSticky ? .init(name: worker, kind: .sticky) : .init(name: "q"),
            identity: worker, workerInstanceKey: worker)
    }

    func activityPoll(by worker: String = "ada") -> Temporal.PollActivityTaskQueueRequest {
        .init(namespace: namespace, taskQueue: .init(name: "q"), identity: worker)
    }

    func startActivity(_ id: String, priority: Int32 = 3) throws {
        var request = Temporal.StartActivityExecutionRequest(
            namespace: namespace, requestID: id, activityID: id, activityType: .init(name: "pay"),
            taskQueue: .init(name: "q"), startToCloseTimeout: .init(seconds: 3_600))
        request.priority = Temporal.Priority(priorityKey: priority).encoded()
        try call(request)
    }

    func spare() throws -> TestMachine {
        try addSpares(1)
        letTimePass(.seconds(1))
        return try XCTUnwrap(machines.last)
    }

    func queues(of group: GroupID) throws -> [TaskQueue] {
        Array(try XCTUnwrap(leader(of: group).node).workflows.dispatcher.queues.values)
    }

    func expect(within milliseconds: UInt64, line: UInt = #line, _ condition: () -> Bool) {
        let start = world.now
        waitUntil("the condition holds", line: line, condition)
        XCTAssertLessThan((world.now - start) / 1_000_000, milliseconds, line: line)
    }
}
