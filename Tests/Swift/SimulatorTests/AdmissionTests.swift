import RaftoralBase
import RaftoralEngine
import RaftoralStorageTesting
import RaftoralTemporalMessages
import RaftoralTransport
import RaftoralModel
import RaftoralRuntime
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// Limits of a node on the size of commands and on calls that wait.
final class AdmissionTests: XCTestCase {
    private typealias Path = TemporalWorkflowServicePath

    private let network = SimulatedNetwork(world: SimulatedWorld(seed: 4))
    private lazy var machine = TestMachine(disk: FaultDisk(seed: 4), network: network)
    private lazy var caller = TestCaller(of: machine, network)

    override func tearDown() {
        caller.end()
        machine.end()
    }

    func test_everyMethodOfTheTableHasAHandler() throws {
        XCTAssertEqual(try XCTUnwrap(machine.start()).get().cluster.router.unservedPaths, [])
    }

    /// Nil: the call succeeded.
    private func failure(_ path: String, _ request: [UInt8]) -> GRPCStatus? {
        var answer: Result<[UInt8], GRPCStatus>?
        caller.ask(path, request) { answer = $0 }
        machine.pass { answer != nil }
        if case .failure(let status) = answer ?? .failure(GRPCStatus(.unknown)) { return status }
        return nil
    }

    private func start() throws -> GRPCStatus? {
        _ = try XCTUnwrap(machine.start()).get()
        let request = Temporal.StartWorkflowExecutionRequest(
            workflowID: "w", workflowType: .init(name: "t"), taskQueue: .init(name: "q"),
            requestID: "r")
        return failure(Path.startWorkflowExecution, request.encoded())
    }

    func test_aWaitBeyondTheLimitIsRefusedByItsNameAndOtherCallsContinue() throws {
        machine.limits.node.pendingResultCountMax = 3
        XCTAssertNil(try start())
        let execution = Temporal.WorkflowExecution(workflowID: "w")
        let wait = Temporal.GetWorkflowExecutionHistoryRequest(
            execution: execution, waitNewEvent: true, historyEventFilterType: .closeEvent
        ).encoded()
        var answerCount = 0
        for _ in 0..<3 {
            caller.ask(Path.getWorkflowExecutionHistory, wait) { if case .success = $0 { answerCount += 1 } }
        }
        let refusal = failure(Path.getWorkflowExecutionHistory, wait)
        XCTAssertEqual(refusal?.code, .resourceExhausted)
        XCTAssertEqual(refusal?.message.contains("at most 3. Try again"), true)
        let end = Temporal.TerminateWorkflowExecutionRequest(workflowExecution: execution)
        XCTAssertNil(failure(Path.terminateWorkflowExecution, end.encoded()))
        machine.pass { answerCount == 3 }
        XCTAssertEqual(answerCount, 3)
    }
}
