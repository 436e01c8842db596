import RaftoralAuditor
import RaftoralBase
import RaftoralMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// A final failure is an outcome if it leaves nothing in effect, or if its caller has received it and completed.
struct OutcomeDrill: OperatorDrill {
    let client: Exercise

    private static let chargingChild = "begin child, child begin a, child complete a, child decline"
    /// With the runs that stay in a failure group.
    private static let stories: [(id: String, story: String, listed: [String])] = [
        ("declined", "decline", []),
        ("read", "begin read, complete read, decline", []),
        ("refused", "begin a, refuse a, decline", []),
        ("undone", "begin a, complete a, begin undo, complete undo, decline", []),
        ("passed", "begin child, child decline, decline", []),
        ("handled", chargingChild + ", return", []),
        ("charged", "begin a, complete a, decline", ["charged"]),
        ("wrapped", "begin read, fail read, decline", ["wrapped"]),
        ("bug", "raise", ["bug"]),
        ("unhandled", chargingChild + ", decline", ["unhandled", "unhandled-child"]),
        ("caught", "begin child, child raise, return", ["caught-child"]),
        ("waiting", chargingChild, ["waiting-child"]),
    ]

    func play() async throws {
        for (id, story, _) in Self.stories { try await start(id, story) }
        let listed = Self.stories.flatMap(\.listed)
        try await expect(listed: listed, outcomeCount: 7)
        try await tell("waiting", "return")
        try await expect(listed: listed.filter { $0 != "waiting-child" }, outcomeCount: 8)
        // An outcome is no dismissal.
        _ = try await client.send(RepairRunRequest(namespace: namespace, workflowID: "refused"))
    }

    private func expect(listed: [String], outcomeCount: Int) async throws {
        // Until then, the overview leaves out a failure whose caller is running.
        try await client.sleep(milliseconds: 10_000)
        _ = try await overview(with: "the failures and outcomes", [listed.count, outcomeCount]) {
            [Int($0.failedCount), Int($0.outcomeCount)]
        }
        try await expect("RaftoralFailure IS NOT NULL", finds: listed)
    }
}
