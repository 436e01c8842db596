import RaftoralBase

/// Draws the plan of a seed.
struct Planner {
    private var random: SeededRandom
    private var features: Set<Feature> = [.workflows]
    private var ids: [String] = []
    private var verbs: [String] = []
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
        // Such a seed takes long, and often ends at a known fault.
        if chosen == nil, random.chance(perMille: 550) { features.remove(.lastingFaults) }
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
        let enabled = Action.all.filter { features.contains($0.feature) && $0.fits(plan) }
        // Each action and each order has another weight in each seed.
        let common = enabled.filter { $0.rarity == nil }.flatMap { action in
            [Action](repeating: action, count: action.weight * (random.pick([1, 1, 2, 4]) ?? 1))
        }
        verbs =
            ["idle"]
            + Order.all.flatMap { [String](repeating: $0.verb, count: $0.weight * (random.pick([0, 1, 1, 3]) ?? 1)) }
        let count = Int(random.drawLogarithmic(Self.stepCounts))
        let (rare, gapMax) = (placeRare(enabled, among: count), random.drawLogarithmic(30...600))
        var (time, crowdedCount) = (UInt64(0), 0)
        for number in 1...count {
            guard let action = rare[number] ?? random.pick(common) else { return }
            plan.steps.append(
                Plan.Step(number: number, milliseconds: time, words: [action.name] + draw(action.parameters)))
            // Calls crowd after a change of the cluster, so that some meet each of its phases.
            crowdedCount = action.changesCluster ? (action.name == "split" ? 40 : 12) : max(0, crowdedCount - 1)
            time += random.drawLogarithmic(1...(crowdedCount > 0 ? 30 : gapMax)) - 1
        }
    }

    /// Returns the rare actions by the numbers of their steps.
    private mutating func placeRare(_ actions: [Action], among count: Int) -> [Int: Action] {
        // With two lasting faults, nobody could say which one has stopped the work.
        let lasting = random.pick(actions.filter { $0.feature == .lastingFaults })?.name
        var placed: [Int: Action] = [:]
        for action in actions where action.feature != .lastingFaults || action.name == lasting {
            guard let rarity = action.rarity else { continue }
            for _ in 0..<random.draw(rarity.counts) {
                placed[1 + random.draw(rarity.percents) * (count - 1) / 100] = action
            }
        }
        return placed
    }

    private mutating func draw(_ parameters: [Parameter]) -> [String] {
        parameters.flatMap { parameter -> [String] in
            switch parameter {
            case .id: return [drawID()]
            case .startedID:
                return [random.chance(perMille: 750) ? drawWord(Array(ids.prefix(ids.count / 2))) : drawID()]
            case .childID: return [drawWord(random.chance(perMille: 750) ? Array(ids.dropFirst(ids.count / 2)) : ids)]
            case .word(let words): return [drawWord(words)]
            case .order:
                let verb = drawWord(verbs)
                return [verb] + draw(Order.all.first { $0.verb == verb }?.parameters ?? [])
            case .earlierStep: return ["\(drawEarlierStep()?.number ?? 0)"]
            }
        }
    }

    /// Steps that follow each other often name the same workflow, so that they race.
    private mutating func drawID() -> String {
        let all = ids + (features.contains(.schedules) ? [Plan.scheduledID, Plan.scheduledID] : [])
        if let last = plan.steps.last?[0], all.contains(last), random.chance(perMille: 400) { return last }
        return drawWord(all)
    }

    /// A late copy does most harm beside the next call of its kind. Otherwise all actions are equally likely, also the rare ones.
    private mutating func drawEarlierStep() -> Plan.Step? {
        if let recent = random.pick(plan.steps.suffix(3)), random.chance(perMille: 600),
            let like = random.pick(plan.steps.filter { $0.words.starts(with: recent.words.prefix(2)) }.suffix(4))
        {
            return like
        }
        let name = random.pick(Set(plan.steps.map { $0.words[0] }).sorted())
        return random.pick(plan.steps.filter { $0.words[0] == name })
    }

    private mutating func drawWord(_ words: [String]) -> String {
        let enabled = words.filter { Feature.ofWords[$0].map(features.contains) ?? true }
        return random.pick(enabled) ?? words[0]
    }
}
