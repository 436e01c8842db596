import RaftoralBase
import RaftoralMessages
import RaftoralModel
import RaftoralTransport
import XCTest

@testable import RaftoralEngine
@testable import RaftoralRuntime
@testable import RaftoralFeatures
@testable import RaftoralWorkflows

/// Calls of Raftoral's own API that find a Swift run just before it continues as new.
final class SwiftChainTests: XCTestCase {
    private let call = TestCall()

    /// The run belongs to another node, so only the test advances it.
    private func makeService() throws -> (TestGroup, WorkflowService) {
        let group = try makeGroup()
        var registry = WorkflowRegistry()
        registry.register("t") { (_, _: Int?) in }
        let workflows = Workflows(group, group.machine, registry: registry)
        group.onTurn = { [weak workflows] in workflows?.didApply() }
        group.propose(.start(.init(workflowID: "w", type: "t", version: 1, input: .null, owner: 2))) { _ in }
        group.commit()
        return (group, WorkflowService(workflows: workflows))
    }

    private let first = RunID(group: 1, index: 1)
    private var continuation: Command {
        .end(.init(run: first, epoch: 1, status: .completed, next: NextRun(type: "t", version: 1, input: .null)))
    }

    /// Returns the next run.
    private func overtake(_ body: (WorkflowService) -> Void) throws -> Execution {
        let (group, service) = try makeService()
        group.propose(continuation) { _ in }
        body(service)
        withExtendedLifetime(service) { _ = group.commit() }
        let next = try XCTUnwrap(group.engine.run(workflowID: "w"))
        XCTAssertNotEqual(next.id, first)
        return next
    }

    private var codes: [GRPCCode] {
        call.answers.map { if case .failure(let status) = $0 { status.code } else { .ok } }
    }

    func test_anOvertakenSignalReachesTheNextRun() throws {
        let next = try overtake { $0.signal(call, .init(workflowID: "w", runID: first, name: "s")) }
        XCTAssertEqual(next.function?.unreadMessages(at: []).map(\.name), ["s"])
        XCTAssertEqual(codes, [.ok])
    }

    func test_anOvertakenUpdateWaitsForTheNextRun() throws {
        let next = try overtake { $0.update(call, .init(workflowID: "w", runID: first, name: "u")) }
        XCTAssertEqual(next.function?.unreadMessages(at: []).map(\.name), ["u"])
        XCTAssertEqual(codes, [])
    }

    func test_anOvertakenCancellationReachesTheNextRun() throws {
        let next = try overtake { $0.cancel(call, .init(workflowID: "w", runID: first)) }
        XCTAssertTrue(next.state.isCancelRequested)
        XCTAssertEqual(codes, [.ok])
    }

    func test_anOvertakenTerminationEndsTheNextRun() throws {
        let next = try overtake { $0.terminate(call, .init(workflowID: "w", runID: first)) }
        XCTAssertEqual(next.state.status, .terminated)
        XCTAssertEqual(codes, [.ok])
    }
}
