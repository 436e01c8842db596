import Raftoral
import RaftoralTesting
import XCTest

private struct Sweep: Workflow {
    let notes: Notes<String>

    func run(_: Void, _ context: Context<Self>) async throws {
        try await context.step("sweep") { notes.add("swept") }
    }
}

private struct Night: Workflow {
    func run(_ id: String, _ context: Context<Self>) async throws { try await context.child(Sweep.self, (), id: id) }
}

final class VoidTests: XCTestCase {
    func testAWorkflowNeedsNeitherAnInputNorAResult() async throws {
        let notes = Notes<String>()
        try await withTestCluster(Sweep(notes: notes), Night()) { cluster, _ in
            let run = try await cluster.start(Sweep.self)
            try await run.result()
            expect(try await run.handle.describe().result?.data, is: Array("null".utf8))
            try await cluster.start(Night.self, "child").result()
        }
        XCTAssertEqual(notes.all, ["swept", "swept"])
    }

    func testAFunctionNeedsNoInput() async throws {
        try await withTestCluster(registering: { workflows in
            workflows.register("count") { context in try await context.step("count") { 7 } }
        }) { cluster, _ in
            expect(try await cluster.run("count", input: Int?.none, returning: Int.self), is: 7)
        }
    }
}
