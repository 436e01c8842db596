import RaftoralBase
import RaftoralEngineMessages
import RaftoralModel
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// What group 2 does with the namespaces and endpoints that it gets from group 1.
final class RegistryTests: XCTestCase {
    private let first = Bench()
    private let second = ExecutionMachine(group: 2)
    private var index: UInt64 = 0

    override func setUp() { second.restore(MachineState(level: Version.protocolLevel, lacksDefault: true)) }

    @discardableResult
    private func apply(_ command: ExecutionCommand, in namespace: String = "") -> ExecutionResult {
        index += 1
        var context = ApplyContext(group: 2, index: LogIndex(index), timeMilliseconds: first.now)
        context.namespace = namespace
        return second.apply(command, context).result
    }

    private func adopt(_ name: String, number: UInt32) {
        apply(.changeRegistry(.init(step: .adopt(NamespaceRecord(number: number, name: name, id: name, groupID: 2)))))
    }

    private func put(_ id: String, named name: String, byteCount: Int = 0) {
        let spec = Temporal.EndpointSpec(name: name, description: [UInt8](repeating: 1, count: byteCount))
        let version = first.machine.endpoints[id: id]?.version ?? 0
        XCTAssertEqual(
            first.apply(.putEndpoint(.init(id: id, version: version, spec: spec, keyLow: 1, keyHigh: 2))), .done)
    }

    private var nextCopy: ExecutionCommand {
        .changeRegistry(.init(step: .copyEndpoints(first.machine.endpoints.changes(for: second.endpoints.digests))))
    }

    func test_aLateCreationDoesNotBringBackADeletedNamespace() {
        adopt("shop", number: 3)
        XCTAssertEqual(second.namespaces["shop"]?.record.isStub, false)
        XCTAssertEqual(apply(.deleteNamespace(id: "shop"), in: "shop"), .done)
        adopt("shop", number: 3)
        XCTAssertNil(second.namespaces["shop"])
        for number: UInt32 in [4, 5] { adopt("shop", number: number) }
        XCTAssertEqual(second.namespaces.all.map(\.number), [4])
    }

    func test_endpointsArriveInBoundedEntriesAlsoWhenTheySwapNames() {
        let large = NexusEndpoints.copiedEndpointByteCountMax
        for id in ["a", "b", "c"] { put(id, named: id, byteCount: large) }
        for count in 1...3 {
            apply(nextCopy)
            XCTAssertEqual(second.endpoints.all.count, count)
        }
        first.apply(.deleteEndpoint(id: "c", version: 1))
        for (id, name) in [("a", "c"), ("b", "a"), ("a", "b")] { put(id, named: name, byteCount: large) }
        for _ in 0..<2 { apply(nextCopy) }
        XCTAssertTrue(second.endpoints.hasSameState(as: first.machine.endpoints))
        XCTAssertEqual(second.endpoints.digest, first.machine.endpoints.digest)
        XCTAssertEqual(["a", "b", "c"].map { second.endpoints[name: $0]?.id }, ["b", "a", nil])
    }

    func test_aLateCopyDoesNotUndoANewerOne() {
        put("e", named: "old")
        let late = nextCopy
        put("e", named: "new")
        apply(nextCopy)
        apply(late)
        XCTAssertEqual(second.endpoints.all.map(\.name), ["new"])
    }

    func test_aCallbackThatComesBeforeTheKeyGoesToTheGroupOfItsCaller() throws {
        put("e", named: "e")
        adopt("shop", number: 1)
        var request = first.request
        request.completionCallbacks = [UInt32(0), 1].map { number in
            let token = first.machine.endpoints.token(for: .init(namespace: number, workflowID: "caller"))
            return .init(
                nexus: .init(url: NexusEndpoints.systemURL, header: [NexusEndpoints.callbackTokenHeader: token]))
        }
        apply(.start(.init(runID: "run", request: request)), in: "shop")
        apply(.terminate(.init(request: .init(workflowExecution: .init(workflowID: "w")))), in: "shop")
        let callbacks = try XCTUnwrap(second.run(workflowID: "w", in: 1)).callbacks
        XCTAssertEqual(callbacks.all.map(\.state), [.scheduled, .failed])
        XCTAssertEqual(callbacks.openIndexes, [0])
    }

    func test_aChainRemembersItsLastDeliveries() {
        first.start()
        let count = Int64(OperationPart.takenDeliveryCountMax)
        for id in 1...count + 1 { first.run.operations.didTake(id) }
        first.complete(first.take(), .continueAsNewWorkflowExecutionCommandAttributes(.init()))
        XCTAssertEqual([1, 2, count + 1].map(first.run.operations.hasTaken), [false, true, true])
    }
}
