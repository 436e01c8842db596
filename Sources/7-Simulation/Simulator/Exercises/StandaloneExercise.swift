import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// Standalone activities end in every way. Further starts meet their ids before and after that.
final class StandaloneExercise {
    private typealias Start = Temporal.StartActivityExecutionRequest

    private enum Course: String { case completed, failed, exhausted, canceled, terminated, deleted, neglected }

    private let client: Exercise
    /// The runs and attempts that the worker has executed, which are also their results.
    private var executions: Set<String> = []
    /// The acknowledged results, by run id.
    private var results: [String: String] = [:]

    init(_ client: Exercise) { self.client = client }

    func play() async throws {
        client.serveActivities(work)
        let courses: [Course] = [
            .completed, client.pick(.failed, .exhausted, .neglected), .canceled, client.pick(.terminated, .deleted),
        ]
        var endedCount = 0
        for course in courses {
            client.spawn { [self] in
                try await play(course)
                endedCount += 1
            }
        }
        while endedCount < courses.count { try await client.sleep(milliseconds: 200) }
    }

    private func work(_ task: Exercise.ActivityTask) async throws {
        let execution = "\(task.activityRunID) attempt \(task.attempt)"
        try client.require(executions.insert(execution).inserted, "\(execution) is executed twice")
        let course = Course(rawValue: Temporal.text(of: task.input))
        switch course {
        case nil: try client.report("\(execution) has another input")
        case .completed where task.attempt > 1:
            guard try await client.complete(task, with: execution) else { return }
            try client.expect("an earlier result", results.updateValue(execution, forKey: task.activityRunID), is: nil)
        case .completed, .failed, .exhausted: try await client.fail(task, isFinal: course == .failed)
        default:
            while let answer = try await client.heartbeat(task) {
                if answer.cancelRequested {
                    try await client.answer(
                        Temporal.RespondActivityTaskCanceledRequest(
                            taskToken: task.taskToken, namespace: client.namespace))
                }
                try await client.sleep(milliseconds: 400)
            }
        }
    }

    private func play(_ course: Course) async throws {
        let id = "\(client.name)-\(course)"
        var start = client.activityRequest(id)
        start.input = Temporal.payloads(text: course.rawValue)
        start.startDelay = client.pick(nil, nil, .init(seconds: 1))
        if course == .exhausted { start.retryPolicy?.maximumAttempts = client.pick(1, 2, 3) }
        if course == .neglected {
            start.taskQueue = .init(name: id)
            start[keyPath: client.pick(\Start.scheduleToStartTimeout, \Start.scheduleToCloseTimeout)] = .init(
                seconds: 1)
        }
        let runID = try await client.send(start).runID
        let isAlone = try await [.canceled, .terminated, .deleted].contains(course) ? end(start, runID, course) : true
        guard course != .deleted else {
            return try client.require(await client.describeActivity(id, runID: runID) == nil, "\(id) is still there")
        }
        let status = try await checkEnd(start, runID, course)
        guard isAlone else { return }
        try client.expect("the run of a repeated start", await client.send(start).runID, is: runID)
        let query = "ActivityId = '\(id)'"
        let list = try await client.send(
            Temporal.ListActivityExecutionsRequest(namespace: client.namespace, query: query))
        try client.expect("the list of \(id)", list.executions.map(\.status), is: [status])
        let count = try await client.send(
            Temporal.CountActivityExecutionsRequest(namespace: client.namespace, query: query)
        ).count
        try client.expect("the count of \(id)", count, is: 1)
        var next = rival(of: start, "reuse")
        next.idReusePolicy = client.pick(.unspecified, .allowDuplicate, .allowDuplicateFailedOnly, .rejectDuplicate)
        try client.expect(
            "the success of \(next.idReusePolicy) after \(status)",
            await client.send(next, unless: .alreadyExists) != nil,
            is: ActivityModel.allows(next.idReusePolicy, after: status))
    }

    /// No worker gets it, and it ends by itself.
    private func rival(of start: Start, _ requestID: String) -> Start {
        var rival = client.activityRequest(start.activityID)
        rival.requestID = requestID
        rival.taskQueue = .init(name: start.activityID)
        rival.scheduleToCloseTimeout = .init(seconds: 1)
        return rival
    }

    /// Returns false if a late copy of another start may yet take the id.
    private func end(_ start: Start, _ runID: String, _ course: Course) async throws -> Bool {
        let (namespace, id) = (client.namespace, start.activityID)
        let doubtCount = client.doubtCount
        var rival = rival(of: start, "conflict")
        rival.idConflictPolicy = client.pick(.unspecified, .fail, .useExisting)
        try client.expect(
            "the run of a start with \(rival.idConflictPolicy)",
            await client.send(rival, unless: .alreadyExists)?.runID,
            is: rival.idConflictPolicy == .useExisting ? runID : nil)
        let isAlone = doubtCount == client.doubtCount
        // Each request is sent twice, as by a client that has lost the answer.
        for _ in 1...2 {
            switch course {
            case .canceled:
                try await client.send(
                    Temporal.RequestCancelActivityExecutionRequest(
                        namespace: namespace, activityID: id, runID: runID, requestID: "end"))
            case .terminated:
                try await client.send(
                    Temporal.TerminateActivityExecutionRequest(
                        namespace: namespace, activityID: id, runID: runID, requestID: "end"))
            default:
                try await client.send(
                    Temporal.DeleteActivityExecutionRequest(namespace: namespace, activityID: id, runID: runID),
                    unless: .notFound)
            }
        }
        return isAlone
    }

    private func checkEnd(_ start: Start, _ runID: String, _ course: Course) async throws
        -> Temporal.ActivityExecutionStatus
    {
        let id = start.activityID
        var outcome: Temporal.ActivityExecutionOutcome?
        try await client.wait(for: "the outcome of \(id)", calmSeconds: 6) {
            let poll = Temporal.PollActivityExecutionRequest(namespace: client.namespace, activityID: id, runID: runID)
            outcome = try await client.call(poll, isPoll: true) { _ in false }.get().outcome
            return outcome != nil
        }
        let info = try await client.describeActivity(id, runID: runID) ?? .init()
        let statuses: [Course: Temporal.ActivityExecutionStatus] = [
            .completed: .completed, .canceled: .canceled, .terminated: .terminated, .neglected: .timedOut,
        ]
        // A last attempt whose worker is cut off times out instead.
        if client.isCalm || info.status != .timedOut || course != .canceled && course != .exhausted {
            try client.expect(id, info.status, is: statuses[course] ?? .failed)
        }
        let result: String? =
            if case .result(let payloads) = outcome?.value { Temporal.text(of: payloads) } else { nil }
        try client.expect(
            "the result of \(id)", result,
            is: course == .completed ? results[runID] ?? "\(runID) attempt \(info.attempt)" : nil)
        if course == .exhausted {
            try client.expect("the attempts of \(id)", info.attempt, is: start.retryPolicy?.maximumAttempts ?? 0)
        }
        if course == .failed, client.isCalm { try client.expect("the attempts of \(id)", info.attempt, is: 1) }
        let due = (info.scheduleTime?.milliseconds ?? 0) + 1_000 * (start.startDelay?.seconds ?? 0)
        try client.require(info.lastStartedTime?.milliseconds ?? due >= due, "\(id) begins within its delay")
        try client.require(
            course != .neglected || info.closeTime?.milliseconds ?? 0 >= due + 1_000, "\(id) times out early")
        return info.status
    }
}
