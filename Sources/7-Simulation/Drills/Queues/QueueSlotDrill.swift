import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Who holds, passes on, lends and frees the slots of a limit. A run whose tasks are answered has a queue with its id.
struct QueueSlotDrill: QueueDrill {
    let client: Exercise

    func playRuns() async throws {
        try await start("old")
        try await start("holder", queue: "holder") { $0.retryPolicy = .init(initialInterval: .init(milliseconds: 50)) }
        try await start("bystander") { $0.workflowType = .init(name: "other") }
        try await start("delayed") { $0.workflowStartDelay = patience }
        try await set(.init(type: client.name, count: 1))
        try await start("deferred") { $0.workflowStartDelay = patience }
        for id in ["a", "b", "c"] { try await start(id, queue: id) }
        try await expect(running: 2, waiting: ["a", "b", "c"])
        try await client.terminate("old")
        try await start("hurried") { $0.workflowRunTimeout = .init(milliseconds: 300) }
        try await client.wait(for: "a waiting run", toBe: .timedOut) { try await info(of: "hurried").status }
        for successor in [failure, continuation()] {
            try await finish(take("holder", queue: "holder"), [successor])
            try await expect(running: 1, waiting: ["a", "b", "c"])
        }
        try await wake("a")
        try await client.send(
            optionsRequest("c", "priority", .init(priority: Temporal.Priority(priorityKey: 1).encoded())))
        try await finish(take("holder", queue: "holder"), [success])
        try await expect(running: 1, waiting: ["a", "b"])
        try await client.expectRefusal(of: resetRequest("holder"), with: .resourceExhausted)
        try await finish(take("c", queue: "c"))
        try await client.send(resetRequest("c"))
        try await expect(running: 1, waiting: ["a", "b"])
        try await client.send(
            Temporal.DeleteWorkflowExecutionRequest(namespace: namespace, workflowExecution: .init(workflowID: "c")))
        try await expect(running: 1, waiting: ["b"])
        try await set(.init(type: client.name, count: 3))
        try await client.send(resetRequest("holder"))
        try await expect(running: 3, waiting: [])
    }

    func playLoans() async throws {
        try await set(.init(type: client.name, count: 1))
        try await start("parent", queue: "parent")
        try await expect(running: 1, waiting: [])
        try await start("stranger")
        let children: [(String, Temporal.ParentClosePolicy)] = [
            ("free", .abandon), ("one", .terminate), ("two", .requestCancel),
        ]
        for (id, policy) in children {
            try await finish(take("parent", queue: "parent"), [child(id, queue: id, policy: policy)])
        }
        try await expect(running: 1, waiting: ["free", "stranger", "two"])
        try client.expect(
            "the runs behind an ancestor", await client.list("RaftoralWaitsFor STARTS_WITH 'its ancestor'"),
            is: ["free", "two"])
        try await finish(take("one", queue: "one"), [continuation()])
        try await finish(take("one", queue: "one"), [child("grandchild", queue: "grandchild", policy: .terminate)])
        try await finish(take("grandchild", queue: "grandchild"), [success])
        try await expect(running: 1, waiting: ["free", "stranger", "two"])
        for id in ["one"] + shuffled(["two", "parent"]) {
            try client.require(await waitingRuns().contains("stranger"), "a stranger has the slot of \(id)")
            try await client.terminate(id)
            if id == "one" { try await expect(running: 1, waiting: ["free", "stranger"]) }
        }
        try await expect(running: 1, waiting: ["free"])
    }

    func playKeys() async throws {
        func attributes(_ customer: String, _ region: String) -> Temporal.SearchAttributes {
            // Long values that differ only at their ends.
            let text = String(repeating: "x", count: 110) + customer
            var number = Temporal.Payload(text: "", type: "Int")
            number.data = Array(region.utf8)
            return .init(indexedFields: ["Customer": .init(text: text, type: "Keyword"), "Region": number])
        }
        try await start("a", queue: "a") { $0.searchAttributes = attributes("ada", "1") }
        try await set(.init(type: client.name, count: 1, attribute: "Customer"))
        for (id, customer, region) in [("b", "ada", "2"), ("c", "bob", "3"), ("d", "bob", "3")] {
            try await start(id, queue: id) { $0.searchAttributes = attributes(customer, region) }
        }
        for id in ["e", "f"] { try await start(id) }
        try await expect(running: 3, waiting: ["b", "d", "f"])
        let upsert = Temporal.Command.Attributes.upsertWorkflowSearchAttributesCommandAttributes(
            .init(searchAttributes: attributes("cy", "3")))
        try await finish(take("c", queue: "c"), [upsert])
        try await finish(take("a", queue: "a"), [continuation(attributes: attributes("bob", "1"))])
        try await expect(running: 3, waiting: ["a", "d", "f"])
        try await set(.init(type: client.name, count: 1, attribute: "Region"))
        try await expect(running: 4, waiting: ["d", "f"])
    }

    func playAttempts() async throws {
        let ada = Temporal.Priority(fairnessKey: "ada")
        try await start("run") { $0.priority = ada.encoded() }
        let brief = activity("brief") {
            ($0.startToCloseTimeout, $0.retryPolicy) = (.init(seconds: 1), .init(maximumAttempts: 1))
        }
        let other = activity("other", priority: .init(priorityKey: 4, fairnessKey: "bob"))
        try await finish(take("run"), [activity("early"), brief, activity("last"), other])
        let early = try await takeActivity("early")
        try await set(.init(taskQueue: "main", count: 1, perKey: true))
        try await expectUsage(running: 1, waiting: 3)
        try await takeActivity("other")
        try await client.fail(early, isFinal: true)
        try await expectUsage(running: 1, waiting: 2)
        let begin = try await takeActivity("brief").startedTime?.milliseconds ?? 0
        // A step of the group's clock extends the timeout, perhaps beyond one poll.
        var end: Int64 = 0
        try await client.wait(for: "the slot of an attempt that times out") {
            let task = try await client.poll(client.activityPoll("main"))
            end = task.startedTime?.milliseconds ?? 0
            return task.activityID == "last"
        }
        try client.require(end >= begin + 1_000, "a slot is free after \(end - begin) ms")
        try await expectUsage(running: 2, waiting: 0)
    }

    private func set(_ limit: RunningLimit) async throws {
        try await client.send(SetLimitRequest(limit: limit, namespace: namespace))
    }

    private func resetRequest(_ id: String) async throws -> Temporal.ResetWorkflowExecutionRequest {
        .init(
            namespace: namespace, workflowExecution: try await info(of: id).execution, reason: "drill",
            workflowTaskFinishEventID: 4, requestID: "\(client.now)")
    }

    private func waitingRuns() async throws -> [String] { try await client.list("RaftoralWaitsFor IS NOT NULL") }

    private func expect(running: UInt64, waiting: [String]) async throws {
        // A new limit counts at the next tick, and a wrong admission needs time to show.
        try await client.sleep(milliseconds: 300)
        try await client.wait(for: "the waiting runs", toBe: waiting) { try await waitingRuns() }
        try await expectUsage(running: running, waiting: UInt64(waiting.count))
    }

    private func expectUsage(running: UInt64, waiting: UInt64) async throws {
        try await client.wait(for: "what runs and waits", toBe: [running, waiting]) {
            let limits = try await client.send(ListLimitsRequest(namespace: namespace)).limits
            return limits.flatMap { [$0.runningCount, $0.waitingCount] }
        }
    }
}
