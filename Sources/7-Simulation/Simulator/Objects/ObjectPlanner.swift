import RaftoralBase

/// Puts steps for objects between those of a plan. It has random numbers of its own, so the other steps stay as they are.
struct ObjectPlanner {
    private var random: SeededRandom
    private let chosen: Set<Feature>?

    /// The share of the plans without chosen features that get objects.
    private static let objectsPerMille = 300
    private static let stepCounts: ClosedRange<Int> = 40...120
    private static let troubles: [Feature] = [.workerFaults, .proposalFaults, .distances, .splits, .backups]

    /// - Parameter chosen: nil if the seed chooses the features.
    init(seed: UInt64, features chosen: Set<Feature>?) {
        random = SimulatedWorld(seed: seed).random("plan of objects")
        self.chosen = chosen
    }

    /// The features of the other steps. With `objects` alone, these are faults and some further troubles.
    mutating func drawOtherFeatures() -> Set<Feature>? {
        guard chosen == [.objects] else { return chosen?.subtracting([.objects]) }
        var drawn: Set<Feature> = [.faults]
        for trouble in Self.troubles where random.chance(perMille: 300) { drawn.insert(trouble) }
        for trouble in [Feature.promotions, .lastingFaults] where random.chance(perMille: 80) { drawn.insert(trouble) }
        return drawn
    }

    /// If only troubles are chosen beside objects, the new steps replace those of the casts.
    mutating func addSteps(to plan: inout Plan) {
        guard chosen?.contains(.objects) ?? random.chance(perMille: Self.objectsPerMille) else { return }
        let keepsCasts = chosen?.contains { $0 != .objects && !$0.isOfCluster } ?? true
        let count = random.draw(Self.stepCounts)
        var source = StepSource([.objects], for: Cast(number: 1), count: count, in: plan, seed: random.next())
        let others = plan.steps
        var merged: [Plan.Step] = []
        for step in others {
            if keepsCasts || step.action?.feature.isOfCluster == true { merged.append(step) }
            guard random.chance(perMille: 1_000 * count / others.count) else { continue }
            if source.addNext(to: &plan, at: step.milliseconds) { merged += plan.steps.suffix(1) }
        }
        plan.steps = merged
    }
}

extension Plan { var hasObjects: Bool { steps.contains { $0.action?.feature == .objects } } }
