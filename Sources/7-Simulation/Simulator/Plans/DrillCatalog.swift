import RaftoralAuditor
import RaftoralRuntime

/// All that plans know of the drills. The module `Drills` has them, so that users of this library neither compile nor link them.
package protocol DrillCatalog: Sendable {
    /// The arguments that the step `drill` accepts.
    var names: [String] { get }
    /// The drills that remote owners play, too.
    var namesForOwners: [String] { get }

    /// Draws a cluster, and the drills of one area.
    /// - Parameter onlySwift: false if the seed chooses the area.
    /// - Parameter shards: whether the cluster has several groups; nil if the seed decides.
    func plan(seed: UInt64, onlySwift: Bool, shards: Bool?) -> Plan
    /// Registers the Swift workflows of the drills.
    func register(in registry: inout WorkflowRegistry)
    /// Returns when the drill that the step names has ended.
    func play(_ step: Plan.Step, in exam: Examination)
}

extension Action {
    /// Only a catalog draws this action, and knows its arguments.
    static let drill = cluster("drill", .drills, rarely: .init(counts: 0...0)) { exam, step in
        exam.plan.drills?.play(step, in: exam)
    }
}

extension Plan {
    /// Adds a step that begins when the one before it has ended, as drills do.
    package mutating func append(_ words: [String]) {
        steps.append(Step(number: steps.count + 1, milliseconds: 0, words: words))
    }
}

extension Examination {
    /// Makes the client of a drill, whose findings break this rule.
    package func client(_ name: String, for step: Plan.Step, guarding rule: Rule) -> Exercise {
        let host = Exercise.Host(
            loop: clients.machine.loop, environment: clients.machine.environment,
            cluster: { [unowned self] in cluster },
            onWait: { [unowned outside] in outside.log.record("\(name) waits for \($0)") },
            onFailure: { [unowned outside] in outside.auditor.report(rule, "\(name): \($0)") })
        return Exercise(name, host, seed: choice(step))
    }
}
