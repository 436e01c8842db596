import RaftoralBase

/// Draws the plan of a seed: a cluster, its troubles, and casts that work beside and after each other.
struct Planner {
    private var random: SeededRandom
    private let chosen: Set<Feature>?
    private var troubles: Set<Feature> = []
    private var castCount = 0
    private var plan = Plan()

    /// The share of the plans without chosen features that `BadDayPlanner` draws.
    private static let badDaysPerMille = 250
    /// The share of the remaining ones that are drills.
    private static let drillsPerMille = 330
    private static let stepCounts: ClosedRange<Int> = 300...1_100
    /// With chosen features all casts are alike, and fewer steps suffice.
    private static let chosenStepCounts: ClosedRange<Int> = 100...400
    private static let castStepCounts: ClosedRange<UInt64> = 20...200

    /// - Parameter chosen: nil if the seed chooses the features.
    /// - Parameter shards: whether the cluster has several groups; nil if the seed decides.
    /// - Parameter drills: without a catalog, no seed draws drills.
    static func plan(
        seed: UInt64, features chosen: Set<Feature>? = nil, shards: Bool? = nil, drills: (any DrillCatalog)? = nil
    ) -> Plan {
        if let chosen, chosen.contains(.owners) {
            return OwnerPlanner.plan(seed: seed, beside: chosen.subtracting([.owners]), shards: shards, drills: drills)
        }
        var kind = SimulatedWorld(seed: seed).random("kind of plan")
        if chosen?.contains(where: \.isOfBadDays) ?? kind.chance(perMille: badDaysPerMille) {
            return BadDayPlanner.plan(seed: seed, features: chosen, shards: shards)
        }
        if let drills, chosen.map({ $0 == [.drills] }) ?? kind.chance(perMille: drillsPerMille) {
            return drills.plan(seed: seed, onlySwift: false, shards: shards)
        }
        var objects = ObjectPlanner(seed: seed, features: chosen)
        var planner = Planner(random: SimulatedWorld(seed: seed).random("plan"), objects.drawOtherFeatures())
        planner.drawCluster(shards)
        planner.drawSteps()
        objects.addSteps(to: &planner.plan)
        return planner.plan
    }

    private init(random: SeededRandom, _ chosen: Set<Feature>?) { (self.random, self.chosen) = (random, chosen) }

    private mutating func drawFeatures(ofCluster: Bool, shares: [Int]) -> Set<Feature> {
        let share = random.pick(shares) ?? 0
        let drawn = Feature.allCases.filter {
            chosen?.contains($0)
                ?? ($0.isOfCluster == ofCluster && !$0.isOfBadDays && ![.drills, .objects, .owners].contains($0)
                    && random.chance(perMille: share))
        }
        return Set((drawn + drawn.flatMap(\.needs) + [.workflows]).filter { $0.isOfCluster == ofCluster })
    }

    private mutating func drawCluster(_ shards: Bool?) {
        troubles = drawFeatures(ofCluster: true, shares: [200, 350, 500])
        // Such a seed takes long, and often ends at a known fault.
        if chosen == nil, random.chance(perMille: 500) { troubles.remove(.lastingFaults) }
        // These faults cost little time.
        if chosen == nil, random.chance(perMille: 250) { troubles.insert(.proposalFaults) }
        // Only without faults can the auditor tell that something is late.
        let isCalm = chosen == nil && random.chance(perMille: 120)
        if isCalm { troubles = [] }
        let needsArchive = chosen?.contains(.promotions) == true
        let hasGroups = shards ?? (chosen?.contains(.splits) == true || !needsArchive && random.chance(perMille: 500))
        if hasGroups {
            if chosen == nil, !isCalm, random.chance(perMille: 300) { troubles.insert(.splits) }
            plan.shardCount = random.pick(troubles.contains(.splits) ? [1, 1, 2] : [2, 2, 3]) ?? 1
            troubles.remove(.promotions)
        } else {
            troubles.remove(.splits)
            plan.hasArchive = troubles.contains(.promotions)
        }
        // Without faults, followers would mostly repeat their leader's work.
        let isRough = !troubles.isDisjoint(with: [.faults, .lastingFaults])
        plan.nodeCount = random.chance(perMille: (isRough ? 750 : 240) / (hasGroups ? 3 : 1)) ? 3 : 1
    }

    private mutating func drawCast() -> StepSource {
        var features = drawFeatures(ofCluster: false, shares: [120, 200, 350])
        if chosen == nil, plan.hasGroups, random.chance(perMille: 400) { features.formUnion([.children, .messages]) }
        // The call of an update stays open for a whole task, so a split interrupts it most often.
        if chosen == nil, troubles.contains(.splits), random.chance(perMille: 300) { features.insert(.updates) }
        for feature in Feature.allCases
        where chosen == nil && features.contains(feature) && random.chance(perMille: 350) {
            features.formUnion(feature.companions)
        }
        if chosen == nil { features.insert(.options) }
        castCount += 1
        return StepSource(
            features, for: Cast(number: castCount), count: Int(random.drawLogarithmic(Self.castStepCounts)), in: plan,
            seed: random.next())
    }

    private mutating func drawSteps() {
        let count = random.draw(chosen == nil ? Self.stepCounts : Self.chosenStepCounts)
        var cluster = StepSource(troubles, for: nil, count: count, in: plan, seed: random.next())
        var casts = (0..<random.draw(chosen == nil ? 2...6 : 1...2)).map { _ in drawCast() }
        let gapMax = random.drawLogarithmic(50...400) / UInt64(casts.count)
        var (time, crowdedCount, current) = (UInt64(0), 0, 0)
        for _ in 0..<count {
            if cluster.addNext(to: &plan, at: time), let action = plan.steps.last?.action, action.rarity != nil {
                // Calls crowd after a change of the cluster, so that some meet each of its phases.
                crowdedCount = action.feature == .splits ? 160 : 20
            }
            if random.chance(perMille: 300) { current = random.draw(0...casts.count - 1) }
            if casts[current].isExhausted { casts[current] = drawCast() }
            casts[current].addNext(to: &plan, at: time)
            crowdedCount -= 1
            time += random.drawLogarithmic(1...(crowdedCount > 0 ? 7 : gapMax)) - 1
        }
    }
}
