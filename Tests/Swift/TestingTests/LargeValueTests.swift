import Foundation
import Raftoral
import RaftoralBase
import RaftoralTesting
import XCTest

private final class MemoryStore: PayloadStore {
    private struct Down: Error {}

    private let lock = Lock()
    nonisolated(unsafe) private var all: [String: [UInt8]] = [:]
    nonisolated(unsafe) private var down = false
    let refusals = Notes<String>()

    var objects: [String: [UInt8]] {
        get { lock.withLock { all } }
        set { lock.withLock { all = newValue } }
    }

    var isDown: Bool {
        get { lock.withLock { down } }
        set { lock.withLock { down = newValue } }
    }

    func put(_ name: String, _ data: [UInt8]) async throws {
        try requireUp(name)
        lock.withLock { all[name] = data }
    }

    func get(_ name: String, byteCountMax: Int) async throws -> [UInt8]? {
        try requireUp(name)
        return objects[name]
    }

    private func requireUp(_ name: String) throws {
        guard isDown else { return }
        refusals.add(name)
        throw Down()
    }
}

/// Its uploads wait for the gate.
private struct SlowStore: PayloadStore {
    let gate = Gate()
    let begun = Notes<String>()

    func put(_ name: String, _ data: [UInt8]) async throws {
        begun.add(name)
        try await gate.pass()
    }

    func get(_ name: String, byteCountMax: Int) -> [UInt8]? { nil }
}

private let large = String(repeating: "secret", count: 25_000)

/// Each station adds a letter.
private struct Tour: Workflow {
    struct Failure: Error, Codable, Equatable, CustomStringConvertible {
        var text: String
        var description: String { "the end" }
    }

    static let poke = Update<String, String>("poke")
    static let peek = Query<String>("peek")

    func run(_ input: String, _ context: Context<Self>) async throws -> String {
        if input.hasSuffix("n") { throw Failure(text: input + (try await context.next(Listener.word))) }
        var text = try await context.step("add") { input + "s" }
        try await context.publish(Self.peek, text + "q")
        try await context.answer(Self.poke) {
            $0 + "u"
        } validator: {
            if $0.hasSuffix("!") { throw Failure(text: $0) }
        }
        do {
            try await context.step("fail") { [text] in throw Failure(text: text + "f") }
        } catch let failure as Failure { text = failure.text }
        text = try await context.child(Appender.self, text, id: "child")
        _ = try await context.next(WorkflowSignal<Int>("go"))
        try await context.continueAsNew(text + "n")
    }
}

private struct Appender: Workflow {
    func run(_ text: String, _ context: Context<Self>) async throws -> String { text + "c" }
}

/// Makes a text of this size, and returns its length when it has got a signal.
private struct Holder: Workflow {
    let bodies = Notes<Int>()

    func run(_ size: Int, _ context: Context<Self>) async throws -> Int {
        let text = try await context.step("make") {
            bodies.add(size)
            return String(repeating: "x", count: size)
        }
        return text.utf8.count + (try await context.next(Listener.word)).utf8.count
    }
}

private struct Scale: DurableObject {
    struct Load: Codable, Equatable { var byteCount = 0 }

    static let initialState = Load()
    static let weigh = Method<String, String>("weigh")

    func define(_ methods: inout Methods) {
        methods.on(Self.weigh) { text, state, _ in
            state.byteCount += text.utf8.count
            return text + "w"
        }
    }
}

private struct Weigher: Workflow {
    func run(_ text: String, _ context: Context<Self>) async throws -> String {
        try await context.call(Scale.weigh, key: "one", text)
    }
}

extension StartedWorkflow {
    fileprivate func awaitStuck(_ words: String) async throws {
        try await eventually { try await currentWait.map { $0.isStuck && $0.summary.contains(words) } == true }
    }
}

final class LargeValueTests: XCTestCase {
    func testEachKindOfValuePassesTheCodecAndTheStore() async throws {
        for host in Host.allCases {
            let store = MemoryStore()
            try await host.with(Tour(), Appender(), codec: Inverter(), store: store) { cluster, _ in
                let run = try await cluster.start(Tour.self, large, id: "tour")
                // Its object has another name, and its value is the same.
                _ = try await cluster.start(Tour.self, large, id: "tour")
                await expectFailure("alreadyExists") { try await cluster.start(Tour.self, large + "2", id: "tour") }
                try await eventually { try await run.steps.contains("poke") }
                expect(try await run.query(Tour.peek) == large + "sq", is: true)
                do throws(WorkflowRunError<Tour.Failure>) {
                    _ = try await run.update(Tour.poke, large + "!")
                    XCTFail("it is accepted")
                } catch { XCTAssertTrue(error == .failed(Tour.Failure(text: large + "!"))) }
                let answer = try await run.update(Tour.poke, large)
                XCTAssertTrue(answer == large + "u")
                try await run.send(Listener.word, large)
                try await eventually { try await run.steps.contains("go") }

                let history = try await run.handle.describe()
                XCTAssertLessThan(history.checkpoints.reduce(0) { $0 + ($1.value?.data.count ?? 0) }, 2_000)
                let report = try await cluster.checkReplay(with: Tour(), Appender())
                expect([report.checkedCount, report.divergences.count], is: [1, 0])

                try await run.send(WorkflowSignal<Int>("go"), 0)
                do throws(WorkflowRunError<Tour.Failure>) {
                    _ = try await run.result()
                    XCTFail("it has a result")
                } catch { XCTAssertTrue(error == .failed(Tour.Failure(text: large + "sfcn" + large))) }
                XCTAssertTrue(store.objects.values.allSatisfy { $0.prefix(60).contains(~UInt8(ascii: "s")) })
            }
        }
    }

    func testTheArgumentsAndResultsOfObjectsPassTheStore() async throws {
        for host in Host.allCases {
            let store = MemoryStore()
            try await host.with(Scale(), Weigher(), codec: Inverter(), store: store) { cluster, _ in
                for _ in 0..<2 {
                    expect(try await cluster.call(Scale.weigh, key: "one", large, id: "once") == large + "w", is: true)
                }
                // The argument of each request, and one result.
                expect(store.objects.count, is: 3)
                expect(try await cluster.start(Weigher.self, large).result() == large + "w", is: true)
                expect(try await cluster.read(Scale.self, key: "one"), is: Scale.Load(byteCount: 2 * large.utf8.count))
            }
        }
    }

    func testOnlyValuesOverTheLimitLeaveTheHistory() async throws {
        let store = MemoryStore()
        try await withTestCluster(Holder(), store: store) { cluster, _ in
            // With their quotes, the first two have 128 KiB and one byte more.
            for (size, objectCount) in [((128 << 10) - 2, 0), ((128 << 10) - 1, 1), (3_000_000, 2)] {
                let run = try await cluster.start(Holder.self, size)
                try await run.send(Listener.word, "")
                expect([try await run.result(), store.objects.count], is: [size, objectCount])
            }
            // Another SDK may have the run of such a handle.
            let run = try await cluster.start(Holder.self, 0)
            try await run.handle.send(Listener.word, large)
            expect([try await run.result(), store.objects.count], is: [large.utf8.count, 2])
        }
    }

    func testAnOutageDelaysARunAndRepeatsNoStep() async throws {
        for host in Host.allCases {
            let (store, holder) = (MemoryStore(), Holder())
            store.isDown = true
            try await host.with(holder, store: store) { cluster, _ in
                let run = try await cluster.start(Holder.self, 200_000)
                try await run.awaitStuck("cannot upload a value of 200002 bytes (Down())")
                let other = try await cluster.start(Holder.self, 5)
                try await other.send(Listener.word, "")
                expect(try await other.result(), is: 5)
                store.isDown = false
                try await eventually { try await run.currentWait?.reason == .signal }
                try await run.send(Listener.word, "")
                expect(try await run.result(), is: 200_000)
                expect(holder.bodies.all, is: [200_000, 5])
            }
        }
    }

    func testSixteenTransfersRunAtATime() async throws {
        let (store, holder) = (SlowStore(), Holder())
        try await Host.worker.with(holder, store: store) { cluster, _ in
            var runs: [StartedWorkflow<Holder>] = []
            for _ in 0..<20 { runs.append(try await cluster.start(Holder.self, 140_000)) }
            try await eventually { holder.bodies.all.count == 20 && store.begun.all.count >= 16 }
            // The loop has had time for the others when this run has ended.
            let small = try await cluster.start(Holder.self, 1)
            try await small.send(Listener.word, "")
            expect([try await small.result(), store.begun.all.count], is: [1, 16])
            store.gate.open()
            for run in runs {
                try await run.send(Listener.word, "")
                expect(try await run.result(), is: 140_000)
            }
        }
    }

    func testAClientRepeatsItsTransfer() async throws {
        let store = MemoryStore()
        store.isDown = true
        try await withTestCluster(Appender(), store: store) { cluster, _ in
            async let run = cluster.start(Appender.self, large)
            try await eventually { store.refusals.all.count >= 2 }
            store.isDown = false
            expect(try await run.result() == large + "c", is: true)
        }
    }

    func testAStopDuringAnOutagePausesTheFinishedStep() async throws {
        let (store, holder) = (MemoryStore(), Holder())
        store.isDown = true
        try await withTestCluster { node, _ in
            var configuration = WorkerConfiguration(peers: [node.address])
            configuration.limits.node.shutdownGraceMilliseconds = 60_000
            try await withWorker(configuration, workflows: holder, store: store, log: .silent) { worker in
                _ = try await worker.start(Holder.self, 200_000, id: "held")
                try await eventually { !store.refusals.all.isEmpty }
            }
            store.isDown = false
            try await withWorker(configuration, workflows: holder, store: store, log: .silent) { worker in
                let run = worker.workflow(Holder.self, id: "held")
                let steps = try await run.pausedSteps
                expect(
                    steps.map(\.failure),
                    is: ["its result cannot be stored: its process has stopped before the store took it"])
                try await steps.first?.complete(with: String(repeating: "y", count: 3_000_000))
                try await run.send(Listener.word, "")
                expect(try await run.result(), is: 3_000_000)
            }
        }
        expect(holder.bodies.all, is: [200_000])
    }

    func testARunWaitsUntilItsObjectIsBack() async throws {
        for host in Host.allCases {
            let (own, other) = (MemoryStore(), MemoryStore())
            try await host.with(Listener(), store: own) { cluster, node in
                let sender = try RaftoralClient(peers: [node.address], store: other)
                let run = try await sender.start(Listener.self, large)
                let (name, data) = try XCTUnwrap(other.objects.first)
                try await run.awaitStuck("the object \(name) is missing")
                let report = try await cluster.checkReplay(with: Listener())
                XCTAssertTrue("\(report.divergences)".contains("the object \(name) is missing"), "\(report)")

                own.objects = [name: data.dropLast(2) + [0, 0]]
                let damaged = try await cluster.checkReplay(with: Listener())
                XCTAssertTrue("\(damaged.divergences)".contains("the object \(name) has changed"), "\(damaged)")
                expect(try await run.steps, is: [])

                own.objects = [name: data]
                try await run.send(Listener.word, "!")
                let result = try await cluster.workflow(Listener.self, id: run.workflowID).result()
                XCTAssertTrue(result == large + "!")
                await expectFailure("dataLoss") { try await run.result() }
                await sender.close()
            }
        }
    }

    func testWithoutAStoreAReferenceWaitsAndAnUpdateIsRejected() async throws {
        for host in Host.allCases {
            try await host.with(Tour(), Listener()) { cluster, node in
                let sender = try RaftoralClient(peers: [node.address], store: MemoryStore())
                let tour = try await sender.start(Tour.self, "")
                try await eventually { try await tour.steps.contains("poke") }
                await expectFailure("this process has no store") { try await tour.update(Tour.poke, large) }
                expect(try await tour.update(Tour.poke, "small "), is: "small u")

                let run = try await sender.start(Listener.self, "")
                try await run.send(Listener.word, large)
                try await run.awaitStuck("this process has no store")
                await sender.close()
            }
        }
    }

    func testANameOfAnotherFormNeverReachesTheStore() async throws {
        let store = MemoryStore()
        store.isDown = true
        try await withTestCluster(Listener(), store: store) { cluster, _ in
            let json = #"{"name":"../../../../../../../../../../../tmp/values","size":5,"sha256":""}"#
            let input = Payload(encoding: "raftoral/reference", data: Array(json.utf8))
            _ = try await cluster.startWorkflow(StartWorkflowRequest(workflowID: "odd", type: "Listener", input: input))
            try await cluster.workflow(Listener.self, id: "odd").awaitStuck("is not a valid reference")
            expect(store.refusals.all, is: [])
        }
    }

    func testAFolderSharesItsObjectsWithItsGroupOnly() async throws {
        let files = FileManager.default
        let folder = files.temporaryDirectory.appending(path: "store-\(UUID())").path
        await expectFailure("Create or mount the folder") { try FolderPayloadStore(folder) }
        try files.createDirectory(
            atPath: folder, withIntermediateDirectories: false, attributes: [.posixPermissions: 0o775])
        defer { try? files.removeItem(atPath: folder) }
        let store = try FolderPayloadStore(folder)
        expect(try await store.get("day/a", byteCountMax: 9), is: nil)
        try await store.put("day/a", [1, 2, 3])
        await expectFailure("exists") { try await store.put("day/a", [4]) }
        expect(
            [try await store.get("day/a", byteCountMax: 9), try await store.get("day/a", byteCountMax: 2)],
            is: [[1, 2, 3], [1, 2]])
        let modes = try ["day", "day/a"].map {
            try files.attributesOfItem(atPath: "\(folder)/\($0)")[.posixPermissions] as? Int
        }
        expect(modes, is: [0o775, 0o660])
    }
}
