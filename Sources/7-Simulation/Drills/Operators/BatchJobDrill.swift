import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// The life of a batch job, whatever its operation: refusals, selection, rate, stop and lists.
struct BatchJobDrill: OperatorDrill {
    let client: Exercise
    private let signal = JobOperation.signalOperation(.init(signal: "news", identity: "operator"))
    private let all = "WorkflowType = 'Order'"

    func playLists() async throws {
        let runs = ["a", "b", "c"]
        for id in runs { try await start(id) }
        try await checkRefusals()
        try await runJob("quick", signal, .signalWorkflow, on: "a")
        // As many as may run in a namespace.
        let slow = (1...8).map { "slow-\($0)" }.shuffled(using: &client.random)
        for id in slow {
            var request = jobRequest(id, .cancellationOperation(.init(identity: "operator")), on: runs)
            request.maxOperationsPerSecond = 0.01
            try await client.send(request)
        }
        try await client.expectRefusal(of: jobRequest("excess", signal, on: runs), with: .resourceExhausted)
        try await client.sleep(milliseconds: 500)
        let stopped = client.pick(slow[1], slow[4], slow[7])
        try await client.send(stop(stopped))
        try await client.expectRefusal(of: stop(stopped), with: .notFound)
        var infos: [Temporal.BatchOperationInfo] = []
        for id in (["quick"] + slow).reversed() {
            let job = try await job(id)
            try client.expect(
                "the state of \(id)", job.state, is: id == "quick" ? .completed : id == stopped ? .failed : .running)
            try client.expect("the runs of \(id)", job.totalOperationCount, is: id == "quick" ? 1 : 3)
            try client.require(
                job.completeOperationCount <= 1 && job.failureOperationCount == 0, "\(job) has done too much")
            if job.state == .running {
                try client.expect("the end of \(id)", job.closeTime, is: nil)
                try client.expect(
                    "the list of \(id)", job.executions, is: runs.map { .init(type: .workflow, businessID: $0) })
            } else if id == stopped {
                let duration =
                    try present("the end", job.closeTime).milliseconds
                    - present("the start", job.startTime).milliseconds
                try client.require((400...20_000).contains(duration), "the stopped job has taken \(duration) ms")
            }
            infos.append(
                .init(
                    jobID: id, state: job.state, startTime: job.startTime, closeTime: job.closeTime,
                    operationType: job.operationType))
        }
        for size in [0, 3, client.pick(1, 2, 4, 8)] {
            var request = Temporal.ListBatchOperationsRequest(namespace: namespace, pageSize: Int32(size))
            var rest = infos[...]
            while !rest.isEmpty {
                let page = try await client.send(request)
                try client.expect(
                    "a page of jobs", page.operationInfo, is: size == 0 ? infos : Array(rest.prefix(size)))
                rest = rest.dropFirst(page.operationInfo.count)
                try client.expect("whether the list has ended", page.nextPageToken.isEmpty, is: rest.isEmpty)
                request.nextPageToken = page.nextPageToken
            }
        }
        for id in slow where id != stopped { try await client.send(stop(id)) }
    }

    func playSelections() async throws {
        for (id, story) in [("a", "terminate"), ("a", ""), ("b", ""), ("ended", "terminate")] {
            try await start(id, story)
        }
        try client.expect("all runs", await select(.all).count, is: 4)
        try client.expect("the newest runs", await select(.newest).count, is: 3)
        let preview = try await select(.running)
        try client.expect("the running runs", preview.count, is: 2)
        try client.expect("the digest", await select(.running).digest, is: preview.digest)
        try await start("late")
        try await tell("b", "terminate")
        try client.require(await select(.running).digest != preview.digest, "other runs have the same digest")
        try await client.send(jobRequest("bound", signal, query: "\(all) WITHIN '\(preview.selection)'"))
        try await awaitJob("bound", .signalWorkflow, query: all)

        // Before the job reaches them, one workflow continues as new, and the other is started again.
        for id in ["continued", "restarted"] { try await start(id) }
        var request = jobRequest("slow", signal, on: ["a", "restarted", "continued"])
        request.maxOperationsPerSecond = 0.5
        try await client.send(request)
        try await tell("restarted", "terminate")
        try await start("restarted")
        try await tell("continued", "continue")
        try await client.sleep(milliseconds: 3_000)
        try await awaitJob("slow", .signalWorkflow, done: 2, failed: 1)
        for (id, count) in [("a", 2), ("late", 0), ("continued", 1), ("restarted", 0)] {
            try client.expect(
                "the signals of \(id)", await client.events(of: id).compactMap(\.signalName).count, is: count)
        }
        try await client.send(jobRequest("delete", .deletionOperation(.init(identity: "operator")), query: all))
        try await awaitJob("delete", .deleteWorkflow, query: all, done: 9)
        try await expect(all, finds: [])
    }

    private func select(_ reach: BatchReach) async throws -> SelectBatchRunsResponse {
        try await client.send(SelectBatchRunsRequest(namespace: namespace, query: all, reach: reach))
    }

    private func stop(_ id: String) -> Temporal.StopBatchOperationRequest {
        .init(namespace: namespace, jobID: id, reason: "mistake")
    }

    private func checkRefusals() async throws {
        let mistakes: [(inout Temporal.StartBatchOperationRequest) -> Void] = [
            { $0.jobID = "" }, { $0.reason = "" }, { $0.operation = nil }, { $0.visibilityQuery = " " },
            { $0.visibilityQuery = "PayedAt IS NULL" },
            { $0.executions = [.init(workflowID: "a")] }, { $0.maxOperationsPerSecond = -1 },
            { $0.operation = .signalOperation(.init()) },
            { $0.operation = .resetOperation(.init()) },
            { $0.operation = .unpauseActivitiesOperation(.init(activity: .matchAll(false))) },
            { $0.operation = .resetActivitiesOperation(.init()) },
            { $0.operation = .updateActivityOptionsOperation(.init(activity: .type(""))) },
        ]
        for mistake in mistakes {
            var request = jobRequest("wrong", signal, query: all)
            mistake(&request)
            try client.require(await client.send(request, unless: .invalidArgument) == nil, "\(request) is accepted")
        }
        try await client.expectRefusal(
            of: Temporal.DescribeBatchOperationRequest(namespace: namespace, jobID: "wrong"), with: .notFound)
    }
}
