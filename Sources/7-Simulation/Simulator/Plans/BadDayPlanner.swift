import RaftoralBase

/// Draws a plan in which durable functions meet the troubles of `BadDay`. These take minutes of virtual time, so it has few steps.
struct BadDayPlanner {
    private var random: SeededRandom
    private var plan = Plan()

    private static let stepCounts: ClosedRange<Int> = 40...80
    /// These cost nothing while time passes, and keep to one workflow id, whose group may be restored alone.
    private static let castFeatures: [Feature] = [
        .updates, .queries, .activities, .timers, .continuations, .cancellations, .terminations,
    ]

    /// The parameters are those of `Planner.plan`.
    static func plan(seed: UInt64, features chosen: Set<Feature>?, shards: Bool?) -> Plan {
        var planner = BadDayPlanner(random: SimulatedWorld(seed: seed).random("plan"))
        let features = chosen ?? planner.drawFeatures()
        planner.drawCluster(features, shards)
        planner.drawSteps(features.union(features.flatMap(\.needs) + [.workflows, .functions]))
        return planner.plan
    }

    private init(random: SeededRandom) { self.random = random }

    private mutating func drawFeatures() -> Set<Feature> {
        let troubles = Feature.ofBadDays.filter { $0 != .functions } + [.slowDisks, .hungDisks, .bootClocks, .faults]
        let count = random.draw(1...2)
        let drawn = Set(troubles.shuffled(using: &random).prefix(count))
        return drawn.union(Self.castFeatures.filter { _ in random.chance(perMille: 400) })
    }

    private mutating func drawCluster(_ features: Set<Feature>, _ shards: Bool?) {
        let promotes = !features.isDisjoint(with: [.switches, .lostSites, .promotions])
        let losesGroup = features.contains(.lostGroups)
        if shards ?? (!promotes && (losesGroup || random.chance(perMille: 200))) {
            // Group 0 keeps its majority without any one of them.
            (plan.shardCount, plan.nodeCount) = (3, 1)
        } else {
            plan.nodeCount = random.chance(perMille: promotes ? 400 : 850) ? 3 : 1
        }
        plan.hasArchive =
            promotes && !plan.hasGroups || features.contains(.bootClocks) && !losesGroup && random.chance(perMille: 500)
    }

    private mutating func drawSteps(_ features: Set<Feature>) {
        let count = random.draw(Self.stepCounts)
        var cluster = StepSource(features.filter(\.isOfCluster), for: nil, count: count, in: plan, seed: random.next())
        var cast = StepSource(
            features.filter { !$0.isOfCluster }, for: Cast(number: 1), count: count, in: plan, seed: random.next())
        var time: UInt64 = 0
        for _ in 0..<count {
            cluster.addNext(to: &plan, at: time)
            cast.addNext(to: &plan, at: time)
            time += random.drawLogarithmic(1...500)
        }
    }
}
