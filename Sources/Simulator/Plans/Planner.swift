import RaftoralBase

/// Draws the plan of a seed.
struct Planner {
    private var random: SeededRandom
    private var features: Set<Feature> = [.workflows]
    private var ids: [String] = []
    private var plan = Plan()

    private static let stepCounts: ClosedRange<UInt64> = 60...400

    /// - Parameter chosen: nil if the seed chooses the features.
    /// - Parameter shards: whether the cluster has several groups; nil if the seed decides.
    static func plan(seed: UInt64, features chosen: Set<Feature>? = nil, shards: Bool? = nil) -> Plan {
        var planner = Planner(random: SimulatedWorld(seed: seed).random("plan"))
        planner.drawCluster(chosen, shards)
        planner.drawSteps()
        return planner.plan
    }

    private init(random: SeededRandom) { self.random = random }

    private mutating func drawCluster(_ chosen: Set<Feature>?, _ shards: Bool?) {
        let share = random.pick([200, 350, 500]) ?? 0
        features.formUnion(chosen ?? Set(Feature.allCases.filter { _ in random.chance(perMille: share) }))
        let needsArchive = chosen?.contains(.promotions) == true
        let hasGroups = shards ?? (chosen?.contains(.splits) == true || !needsArchive && random.chance(perMille: 500))
        if hasGroups {
            if chosen == nil, random.chance(perMille: 500) { features.formUnion([.children, .messages]) }
            plan.shardCount = random.pick(features.contains(.splits) ? [1, 1, 2] : [2, 2, 3]) ?? 1
            features.remove(.promotions)
        } else {
            features.remove(.splits)
            plan.hasArchive = features.contains(.promotions)
        }
        plan.nodeCount = random.chance(perMille: hasGroups ? 750 : 250) ? 1 : 3
        features.formUnion(features.flatMap(\.needs))
        ids = Array(["a", "b", "c", "d", "e", "f"].prefix(random.draw(2...6)))
    }

    private mutating func drawSteps() {
        // Each action has another weight in each seed.
        var actions: [Action] = []
        for action in Action.all where features.contains(action.feature) && action.fits(plan) {
            actions += [Action](repeating: action, count: action.weight * (random.pick([1, 1, 2, 4]) ?? 1))
        }
        let gapMax = random.drawLogarithmic(30...600)
        var (time, crowdedCount) = (UInt64(0), 0)
        for number in 1...Int(random.drawLogarithmic(Self.stepCounts)) {
            guard let action = random.pick(actions) else { return }
            plan.steps.append(
                Plan.Step(number: number, milliseconds: time, words: [action.name] + draw(action.parameters)))
            if plan.count(of: action.name) == action.countMax { actions.removeAll { $0.name == action.name } }
            // Calls crowd after a change of the cluster, so that some meet each of its phases.
            crowdedCount = action.changesCluster ? 12 : max(0, crowdedCount - 1)
            time += random.drawLogarithmic(1...(crowdedCount > 0 ? 30 : gapMax)) - 1
        }
    }

    private mutating func draw(_ parameters: [Parameter]) -> [String] {
        parameters.flatMap { parameter -> [String] in
            switch parameter {
            case .id: return [drawWord(ids + [Plan.scheduledID])]
            case .word(let words): return [drawWord(words)]
            case .order:
                let verb = drawWord(Order.all.flatMap { [String](repeating: $0.verb, count: $0.weight) })
                return [verb] + draw(Order.all.first { $0.verb == verb }?.parameters ?? [])
            case .earlierStep:
                // By its action first, so that the rare ones are repeated, too.
                let name = random.pick(Set(plan.steps.map { $0.words[0] }).sorted())
                return ["\(random.pick(plan.steps.filter { $0.words[0] == name })?.number ?? 0)"]
            }
        }
    }

    private mutating func drawWord(_ words: [String]) -> String {
        let enabled = words.filter { Feature.ofWords[$0].map(features.contains) ?? true }
        return random.pick(enabled) ?? words[0]
    }
}
