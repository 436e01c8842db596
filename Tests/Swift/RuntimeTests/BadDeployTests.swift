import RaftoralBase
import RaftoralModel
import XCTest

@testable import RaftoralRuntime

/// Patches with a step, former names, and the advice of stalls. The contract's suite applies the printed lines.
final class BadDeployTests: XCTestCase {
    private struct Renamed: Workflow {
        static let formerNames = ["code"]
        static let runLimit = WorkflowLimit(3)

        func run(_ unused: Int?, _ context: Context<Self>) async throws -> Int {
            try await context.sleep(for: .seconds(10))
            return 7
        }
    }

    private let ledger = Ledger()

    /// Three rounds of 10 s each.
    private func looping(_ round: @escaping @Sendable (WorkflowContext) async throws -> Void) -> WorkflowRegistry {
        .of(isStrict: false) { context in
            for _ in 0..<3 {
                try await round(context)
                try await context.sleep(for: .seconds(10))
            }
            return 0
        }
    }

    /// The run meets each version 10 s after the one before it.
    private func outcome(of versions: WorkflowRegistry...) throws -> String {
        let cluster = TestCluster(nodeCount: 1, registry: versions[0])
        let id = try cluster.startRun("code")
        for (index, version) in versions.dropFirst().enumerated() {
            cluster.run(until: .seconds(UInt64(10 * index + 5)))
            try cluster.deploy(version, for: id)
        }
        cluster.run()
        let stalled = try cluster.run(id).stalled
        return try stalled.isEmpty ? cluster.outcome(id) : stalled
    }

    func test_eachCallOfAPatchWithAStepDecidesAnew_andKeepsItsAnswer() throws {
        let patched = looping { [ledger] context in
            if try context.patched("add-mail", step: "mail") {
                try await context.step("mail") { ledger.record("mail") }
            }
        }
        XCTAssertEqual(try outcome(of: looping { _ in }, patched, patched, patched), "completed 0")
        XCTAssertEqual(ledger.count("mail"), 2)
        let unguarded = looping { [ledger] context in try await context.step("mail") { ledger.record("mail") } }
        XCTAssertEqual(try outcome(of: unguarded, patched, patched, patched), "completed 0")
        XCTAssertEqual(ledger.count("mail"), 5)
    }

    func test_aStallAdvisesOnlyWhatCanWork() throws {
        func step(_ name: String) -> WorkflowRegistry {
            .of(isStrict: true) { context in
                try await context.step(name, id: 1) {}
                try await context.sleep(for: .seconds(10))
                return 0
            }
        }
        let renamed = try outcome(of: step("authorize"), step("charge"))
        XCTAssertTrue(renamed.contains(#"`formerNames: ["authorize"]`"#) && !renamed.contains("allowNewOrder"), renamed)

        let once = looping { try await $0.step("mail") {} }
        let patched = looping { if try $0.patched("receipt") { try await $0.step("mail") {} } }
        let rolledBack = try outcome(of: patched, looping { _ in })
        XCTAssertTrue(rolledBack.contains(#"deploy the code with the patch "receipt" again"#), rolledBack)
        let unmarked = try outcome(of: once, patched)
        XCTAssertTrue(unmarked.contains(#"`context.patched("receipt", step: "mail")`"#), unmarked)
        let repeated = try outcome(of: once, once, looping { _ in })
        XCTAssertTrue(repeated.contains("the history holds") && !repeated.contains("step:"), repeated)
    }

    func test_aRenamedWorkflowServesTheRunsOfItsFormerName() throws {
        var renamed = WorkflowRegistry()
        renamed.register(Renamed())
        XCTAssertEqual(renamed.types, ["Renamed", "code"])
        XCTAssertEqual(renamed.declarations.limits.map(\.type), ["Renamed", "code"])
        XCTAssertEqual(try outcome(of: looping { _ in }, renamed), "completed 7")
    }
}
