import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Runs begin on `a`. When they start children and successors, `b` is current and `c` has a ramp of 0 percent.
struct VersionInheritanceDrill: QueueDrill {
    let client: Exercise

    private enum Source { case pinned, upgrading, overridden }
    private enum NextRun { case child, continued, upgraded, ramped, retry, cron }
    private typealias Case = (source: Source, next: NextRun, queue: String, build: String)

    private static let cases: [Case] = [
        (.pinned, .child, "main", "a"), (.pinned, .child, "shared", "a"), (.pinned, .child, "new", "b"),
        (.pinned, .continued, "shared", "a"), (.pinned, .continued, "new", "b"), (.pinned, .upgraded, "main", "b"),
        (.pinned, .ramped, "main", "c"), (.pinned, .retry, "main", "b"), (.pinned, .cron, "main", "b"),
        (.upgrading, .child, "main", "b"), (.upgrading, .continued, "main", "b"), (.overridden, .child, "shared", "a"),
        (.overridden, .child, "new", "b"), (.overridden, .continued, "main", "a"), (.overridden, .retry, "main", "a"),
        (.overridden, .cron, "main", "a"),
    ]

    func play() async throws {
        try await join(["a", "b", "c"])
        try await join(["a", "b"], queue: "shared")
        try await join(["b"], queue: "new")
        try await setCurrent("a")
        var begun: [(Case, Exercise.WorkflowTask)] = []
        for one in shuffled(Self.cases) {
            let id = "\(one.source)-\(one.next)-\(one.queue)"
            try await start(id) {
                if one.source == .overridden { $0.versioningOverride = pin(to: "a").encoded() }
                if one.next == .retry { $0.retryPolicy = .init(initialInterval: .init(milliseconds: 50)) }
                if one.next == .cron { $0.cronSchedule = "@every 1s" }
            }
            begun.append((one, try await take(id, on: "a")))
        }
        try await start("lasting")
        try await expectNotice(false)
        try await setCurrent("b")
        try await ramp("c", to: 0)
        for (one, task) in begun { try await pass(one, from: task) }
        // A run that continues as new without an upgrade has declined that target, and so has its retry.
        let retried = Temporal.ContinueAsNewWorkflowExecutionCommandAttributes(
            retryPolicy: .init(initialInterval: .init(milliseconds: 50)))
        try await expectNotice(true, then: [.continueAsNewWorkflowExecutionCommandAttributes(retried)])
        try await expectNotice(false, then: [failure])
        try await expectNotice(false)
        for build in ["c", "a"] {
            try await setCurrent(build)
            try await expectNotice(build != "a")
        }
    }

    private func pass(_ one: Case, from task: Exercise.WorkflowTask) async throws {
        let source = task.workflowExecution?.workflowID ?? ""
        let id = one.next == .child ? source + "-child" : source
        let decision: Temporal.Command.Attributes =
            switch one.next {
            case .child: child(id, queue: one.queue)
            case .continued: continuation(queue: one.queue)
            case .upgraded: continuation(.autoUpgrade)
            case .ramped: continuation(.useRampingVersion)
            case .retry: failure
            case .cron: success
            }
        try await finish(task, [decision], as: one.source == .pinned ? .pinned : .autoUpgrade)
        if one.next == .child {
            try await client.wait(for: id) { try await client.describe(id) != nil }
            try await client.terminate(source)
        }
        let first = try await take(id, queue: one.queue, on: one.build)
        guard
            case .workflowExecutionStartedEventAttributes(let start) = try await client.events(of: id).first?
                .attributes
        else { return try client.report("\(id) has no first event") }
        let isKept = one.build == "a"
        let forced: [UInt8] = isKept && one.source == .overridden ? pin(to: "a").encoded() : []
        try client.expect("the override of \(id)", start.versioningOverride, is: forced)
        if one.source != .overridden {
            try client.expect(
                "the pin of \(id)", start.inheritedPinnedVersion, is: version(isKept ? "a" : "")?.encoded() ?? [])
        }
        if one.source == .upgrading {
            let origin = Temporal.InheritedAutoUpgradeInfo(sourceDeploymentVersion: version("a"))
            try client.expect("the origin of \(id)", start.inheritedAutoUpgradeInfo, is: origin.encoded())
        }
        guard one.next == .ramped else { return }
        // The choice holds for the first task only.
        try await finish(first, as: .autoUpgrade)
        try await wake(id)
        try await take(id, on: "b")
    }

    /// Each task tells a pinned run whether its target has changed.
    private func expectNotice(_ isChanged: Bool, then decisions: [Temporal.Command.Attributes] = []) async throws {
        try await wake("lasting")
        let task = try await take("lasting", on: "a")
        let last = try await client.events(of: "lasting").last
        try await finish(task, decisions, as: .pinned)
        guard case .workflowTaskStartedEventAttributes(let start) = last?.attributes
        else { return try client.report("a task lacks the event of its start") }
        try client.expect("the notice of another target", start.targetWorkerDeploymentVersionChanged, is: isChanged)
    }
}
