import RaftoralBase
import RaftoralRuntime
import RaftoralSimulator

/// The drills that `raftoral-sim` and the tests give to their plans.
package struct AllDrills: DrillCatalog {
    package init() {}

    package var names: [String] { Drill.named.keys.sorted() }
    package var namesForOwners: [String] { Drill.ofSwiftCode.map(\.name) }

    package func plan(seed: UInt64, onlySwift: Bool, shards: Bool?) -> Plan {
        var random = SimulatedWorld(seed: seed).random("plan")
        var plan = Plan()
        plan.shardCount = shards ?? random.chance(perMille: 250) ? 2 : 1
        plan.nodeCount = !plan.hasGroups && random.chance(perMille: 250) ? 3 : 1
        let area = onlySwift ? Drill.ofSwift : Drill.areas[random.draw(0...Drill.areas.count - 1)]
        plan.add(area.shuffled(using: &random))
        return plan
    }

    package func register(in registry: inout WorkflowRegistry) { SwiftStage.register(in: &registry) }

    package func play(_ step: Plan.Step, in exam: Examination) {
        guard let drill = Drill.named[step[0]], drill.fits(exam.plan) else { return }
        let client = exam.client("\(drill.name)-\(step.number)", for: step, guarding: drill.rule)
        exam.perform(by: client) { try await client.awaitCalm() }
        drill.body(exam, client)
        exam.perform { client.close() }
    }
}
