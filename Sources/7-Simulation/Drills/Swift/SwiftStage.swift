import Foundation
import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralRuntime
import RaftoralSimulator
import RaftoralTemporalMessages

/// Plays cases side by side, with a restart of the nodes or the workers between their two halves.
final class SwiftStage {
    private let exam: Examination
    private let client: Exercise
    private let trials: [SwiftTrial]

    /// For each half.
    private static let patience = Nanoseconds.seconds(40)

    /// Workflows are registered before any drill exists. They find theirs here, since a simulation has one thread.
    private static var current: SwiftStage? {
        get { Thread.current.threadDictionary["SwiftStage"] as? SwiftStage }
        set { Thread.current.threadDictionary["SwiftStage"] = newValue.map { $0 as Any } }
    }

    static func drill(_ name: String, _ cases: [SwiftCase]) -> Drill {
        .cluster(name) { exam, client in
            current = SwiftStage(cases, exam, client)
            current?.play()
            current = nil
        }
    }

    private init(_ cases: [SwiftCase], _ exam: Examination, _ client: Exercise) {
        (self.exam, self.client) = (exam, client)
        trials = cases.shuffled(using: &client.random).map { SwiftTrial($0, client) }
    }

    private func play() {
        exam.perform(by: client) { try await self.client.createNamespace() }
        exam.cluster.owners?.serve(client.namespace)
        playAll { try await $0.begin() }
        guard !exam.hasFailed else { return }
        if let owners = exam.cluster.owners { replace(owners) } else { restartNodes() }
        exam.perform(by: client) { [client] in
            try await client.send(Temporal.DeleteNamespaceRequest(namespace: client.name), unless: .notFound)
        }
    }

    private func replace(_ owners: RemoteOwners) {
        owners.inflict(.killed, for: .milliseconds(10), choice: nil)
        for trial in trials { trial.hasNewCode = true }
        exam.cluster.pass(OwnerChecker.lossTime)
        playAll { try await $0.end() }
        owners.retire(client.namespace)
    }

    private func restartNodes() {
        // Of three nodes, only the owner of the runs is lost, and stays away until they have ended.
        let owner = trials.compactMap(\.beforeRestart).first?.summary.ownerNodeID
        let failsOver = exam.plan.nodeCount >= 3
        let victims = exam.cluster.active.filter { !failsOver || $0.nodeID == owner }
        for victim in victims { victim.end(silently: false, losesUnsynced: false) }
        exam.cluster.disturb()
        for trial in trials { trial.hasNewCode = true }
        if failsOver { exam.cluster.pass(.seconds(6)) } else { start(victims) }
        playAll { try await $0.end() }
        if failsOver { start(victims) }
    }

    private func start(_ members: [SimulatedMember]) {
        for member in members { exam.cluster.startAgain(member, after: .milliseconds(10)) }
        exam.wait(for: "the restart") { exam.cluster.isCalm(since: client.now) }
    }

    private func playAll(_ half: @escaping (SwiftTrial) async throws -> Void) {
        exam.perform(by: client) { [client, trials] in
            var open = trials.map(\.id)
            let deadline = client.now + Self.patience
            for trial in trials {
                client.spawn {
                    try await half(trial)
                    open.removeAll { $0 == trial.id }
                }
                try await client.sleep(milliseconds: 5)
            }
            while !open.isEmpty {
                try client.require(client.now < deadline, "these cases do not end: \(open)")
                try await client.sleep(milliseconds: 50)
            }
        }
    }

    // MARK: - The workflows

    static func register(in registry: inout WorkflowRegistry) {
        registry.register(Lax())
        registry.register(Strict())
        registry.register(Failing())
        registry.register(SwiftHelper())
        registry.register(SwiftHelper.Second())
    }

    private static func execute(_ id: String, _ context: WorkflowContext) async throws -> String {
        try await current?.trials.first { $0.id == id }?.execute(context)
        return "done"
    }

    private struct Lax: Workflow {
        typealias Failure = SwiftCase.Declined
        static let workflowType = SwiftCase.Rules.lax.rawValue
        static let isStrict = false
        func run(_ id: String, _ context: Context<Self>) async throws -> String { try await execute(id, context) }
    }

    private struct Strict: Workflow {
        typealias Failure = SwiftCase.Declined
        static let workflowType = SwiftCase.Rules.strict.rawValue
        func run(_ id: String, _ context: Context<Self>) async throws -> String { try await execute(id, context) }
    }

    private struct Failing: Workflow {
        typealias Failure = SwiftCase.Declined
        static let workflowType = SwiftCase.Rules.failing.rawValue
        static let onMaxAttempts = OnMaxAttempts.fail
        func run(_ id: String, _ context: Context<Self>) async throws -> String { try await execute(id, context) }
    }
}
