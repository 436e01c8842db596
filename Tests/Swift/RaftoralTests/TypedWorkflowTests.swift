import Raftoral
import RaftoralBase
import XCTest

private struct Order: Codable, Sendable {
    var id: String
    var cents = 500
    var items: [String] = ["tea"]
    var patienceMilliseconds = 3_600_000
}

private struct Receipt: Codable, Sendable, Equatable {
    var charge: String
    var tracking: [String]
}

private enum OrderError: Error, Codable, Equatable {
    case cardDeclined(cents: Int)
    case declined
}

/// What has been done to the world.
private final class Ledger: Sendable {
    private let lock = Lock()
    nonisolated(unsafe) private var entries: [String] = []

    func write(_ entry: String) { lock.withLock { entries.append(entry) } }
    var all: [String] { lock.withLock { entries } }
}

private struct Shipment: Workflow {
    typealias Failure = OrderError

    func run(_ item: String, _ context: Context<Self>) async throws -> String {
        guard item != "nothing" else { throw OrderError.declined }
        return try await context.step("pack") { "T-\(item)" }
    }
}

private struct BuyOrder: Workflow {
    typealias Failure = OrderError
    static let approval = Signal<Bool>("approval")
    let ledger: Ledger

    func run(_ order: Order, _ context: Context<Self>) async throws -> Receipt {
        try await context.saga { undo in
            try await context.step("reserve") { ledger.write("reserved") }
            undo("release") { _ in ledger.write("released") }
            let charge = try await context.step("charge") {
                guard order.cents < 1000 else { throw OrderError.cardDeclined(cents: order.cents) }
                ledger.write("charged")
                return "C-\(order.id)"
            }
            undo("refund") { _ in ledger.write("refunded \(charge)") }
            let patience = Duration.milliseconds(order.patienceMilliseconds)
            guard try await context.next(Self.approval, within: patience) == true else { throw OrderError.declined }
            let tracking = try await context.children(Shipment.self, order.items) { "\(order.id)/\($0)" }
            return Receipt(charge: charge, tracking: tracking)
        }
    }
}

extension TestNodes {
    fileprivate func shop(_ ledger: Ledger, bootstrap: Bool = true) async throws -> RunningNode {
        try await start(
            bootstrap: bootstrap,
            workflows: { workflows in
                workflows.register(BuyOrder(ledger: ledger))
                workflows.register(Shipment())
            })
    }
}

/// Workflows that are types: what their callers know, tell them, and get.
final class TypedWorkflowTests: LoopTestCase {
    private let ledger = Ledger()

    private static func error<W: Workflow>(of run: StartedWorkflow<W>) async -> WorkflowRunError<W.Failure>? {
        do throws(WorkflowRunError<W.Failure>) {
            _ = try await run.result()
            return nil
        } catch { return error }
    }

    func testAnOrderIsApprovedAndShipped() throws {
        let (nodes, ledger) = (TestNodes(loop: loop), ledger)
        try onLoop {
            let node = try await nodes.shop(ledger)
            let run = try await node.start(BuyOrder.self, Order(id: "7", items: ["tea", "pot"]), id: "order-7")
            let same = try await node.start(BuyOrder.self, Order(id: "7"), id: "order-7", ifRunning: .attach)
            XCTAssertEqual(same.workflowID, run.workflowID)
            try await same.send(BuyOrder.approval, true)
            let receipt = try await run.result()
            XCTAssertEqual(receipt, Receipt(charge: "C-7", tracking: ["T-tea", "T-pot"]))
            XCTAssertEqual(ledger.all, ["reserved", "charged"])
            let child: String = try await node.workflow("7/pot").result()
            XCTAssertEqual(child, "T-pot")
            await node.shutdown()
        }
    }

    func testErrorsArriveAsTheyWereThrown() throws {
        let (nodes, ledger) = (TestNodes(loop: loop), ledger)
        try onLoop {
            let node = try await nodes.shop(ledger)
            let poor = try await node.start(BuyOrder.self, Order(id: "1", cents: 5000))
            let declined = await Self.error(of: poor)
            XCTAssertEqual(declined, .failed(.cardDeclined(cents: 5000)))
            XCTAssertEqual(ledger.all, ["reserved", "released"], "an answer is not asked for again")

            let slow = try await node.start(BuyOrder.self, Order(id: "2", patienceMilliseconds: 20))
            let late = await Self.error(of: slow)
            XCTAssertEqual(late, .failed(.declined))
            XCTAssertEqual(ledger.all.dropFirst(2), ["reserved", "charged", "refunded C-2", "released"])

            let odd = try await node.start(BuyOrder.self, Order(id: "3", items: ["nothing"]))
            try await odd.send(BuyOrder.approval, true)
            let ofChild = await Self.error(of: odd)
            XCTAssertEqual(ofChild, .failed(.declined), "the error of the child is that of the parent")
            await node.shutdown()
        }
    }

    func testCancellationUndoesAndIsRemembered() throws {
        let disk = MemoryDisk()
        let (nodes, ledger) = (TestNodes(loop: loop, disk: { disk }), ledger)
        try onLoop {
            var node = try await nodes.shop(ledger)
            var run = try await node.start(BuyOrder.self, Order(id: "1"), id: "order")
            try await nodes.loop.until("it waits") { ledger.all.count == 2 }
            // The next life of the node replays what this one has done.
            await node.shutdown()
            node = try await nodes.shop(ledger, bootstrap: false)
            run = node.run(of: BuyOrder.self, id: "order")
            try await run.cancel("the customer changed her mind")
            let cancelled = await Self.error(of: run)
            XCTAssertEqual(cancelled, .ended(.cancelled, failure: "the customer changed her mind"))
            XCTAssertEqual(ledger.all, ["reserved", "charged", "refunded C-1", "released"])
            await node.shutdown()
        }
    }

    func testSignalsAreKeptUntilTheyAreAskedFor() throws {
        let disk = MemoryDisk()
        let nodes = TestNodes(loop: loop, disk: { disk })
        let number = WorkflowSignal<Int>("number")
        let word = WorkflowSignal<String>("word")
        @Sendable func register(_ workflows: inout WorkflowRegistry) {
            workflows.register("listen") { (context, _: Int) in
                let first = try await context.next(word)
                var numbers: [Int] = []
                while let next = try await context.next(number, within: .milliseconds(100)) { numbers.append(next) }
                return "\(first) \(numbers)"
            }
        }
        try onLoop {
            var node = try await nodes.start(bootstrap: true, workflows: register)
            let run = try await node.start("listen", input: 0, returning: String.self, id: "l")
            for value in 1...3 { try await run.send(number, value) }
            await node.shutdown()
            node = try await nodes.start(workflows: register)
            let again = node.workflow("l", returning: String.self)
            try await again.send(word, "heard")
            let heard = try await again.result()
            XCTAssertEqual(heard, "heard [1, 2, 3]")
            await node.shutdown()
        }
    }

    func testEverythingIsUndoneThoughOneUndoFailsAtFirst() throws {
        let (nodes, ledger) = (TestNodes(loop: loop), ledger)
        try onLoop {
            let node = try await nodes.start(bootstrap: true, workflows: { $0.register(Clumsy(ledger: ledger)) })
            let error = await Self.error(of: try await node.start(Clumsy.self, 1))
            let failure =
                #"CompensationFailed: step "second" failed after 1 attempt: never. The saga's error: declined"#
            XCTAssertEqual(error, .ended(.failed, failure: failure))
            XCTAssertEqual(ledger.all, ["outside of the run", "try", "undo 3", "undo 1"], "in this order, 2 for good")
            await node.shutdown()
        }
    }

    func testASignalWithANULIsRefused() throws {
        let (nodes, ledger) = (TestNodes(loop: loop), ledger)
        try onLoop {
            let node = try await nodes.shop(ledger)
            let run = try await node.start(BuyOrder.self, Order(id: "1"))
            do {
                try await run.send(WorkflowSignal<Int>("a\0b"), 1)
                XCTFail("it is taken")
            } catch WorkflowCallError.call(let status) {
                XCTAssertEqual(status.code, .invalidArgument)
            }
            await node.shutdown()
        }
    }
}

/// Fails, and so do its compensations: one at first, one for good.
private struct Clumsy: Workflow {
    typealias Failure = OrderError
    let ledger: Ledger

    func run(_ number: Int, _ context: Context<Self>) async throws -> Int {
        await Task.detached {
            do { try await context.saga { _ in } } catch WorkflowMisuse.outsideOfRun {
                ledger.write("outside of the run")
            } catch {}
        }.value
        return try await context.saga { undo in
            undo("first") { _ in ledger.write("undo 1") }
            undo("second") { _ in throw WorkflowFailure("never") }
            undo("third") { _ in
                guard ledger.all.contains("try") else {
                    ledger.write("try")
                    throw OrderError.declined
                }
                ledger.write("undo 3")
            }
            throw OrderError.declined
        }
    }
}
