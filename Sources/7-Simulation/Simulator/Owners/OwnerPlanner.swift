import RaftoralBase

/// Gives a plan remote owners, and puts their steps between its own. It has random numbers of its own, so the other steps stay.
struct OwnerPlanner {
    private var random: SeededRandom

    /// With `owners` alone, a plan lasts about so long. So many leases end in it.
    private static let planMilliseconds: UInt64 = 30_000
    /// It keeps about so many steps of its casts.
    private static let swiftStepCount = 50
    private static let stepCounts: ClosedRange<Int> = 50...90

    init(seed: UInt64) { random = SimulatedWorld(seed: seed).random("plan of owners") }

    /// - Parameter others: the further features that are chosen.
    static func plan(seed: UInt64, beside others: Set<Feature>, shards: Bool?, drills: (any DrillCatalog)?) -> Plan {
        var planner = OwnerPlanner(seed: seed)
        if others.isEmpty { return planner.drawOwnPlan(seed: seed, shards: shards) }
        let drilled = others == [.drills] ? drills?.plan(seed: seed, onlySwift: true, shards: shards) : nil
        var plan = drilled ?? Planner.plan(seed: seed, features: others, shards: shards)
        planner.add(to: &plan)
        return plan
    }

    /// It has the troubles of the cluster, errands, perhaps objects, and of the casts only their Swift workflows.
    private mutating func drawOwnPlan(seed: UInt64, shards: Bool?) -> Plan {
        var plan = Planner.plan(seed: seed, features: drawOtherFeatures(hasGroups: shards), shards: shards)
        let end = max(1, plan.steps.last?.milliseconds ?? 0)
        var swiftIDs: Set<String> = []
        let swiftSteps = plan.steps.filter { step in
            if step.words[0] == "startSwift" { swiftIDs.insert(step[0]) }
            return swiftIDs.contains(step[0]) && !["start", "signalWithStart"].contains(step.words[0])
        }
        let sharePerMille = 1_000 * Self.swiftStepCount / max(1, swiftSteps.count)
        let kept = Set(swiftSteps.filter { _ in random.chance(perMille: sharePerMille) }.map(\.number))
        plan.steps = plan.steps.compactMap { step in
            guard let feature = step.action?.feature,
                feature.isOfCluster || feature == .objects || kept.contains(step.number)
            else { return nil }
            var words = step.words
            if words[0] == "split", random.chance(perMille: 600) {
                words[2] = Examination.SplitCourse.toTheEnd.rawValue
            }
            return Plan.Step(
                number: step.number, milliseconds: step.milliseconds * Self.planMilliseconds / end, words: words)
        }
        addSteps(to: &plan, until: Self.planMilliseconds)
        return plan
    }

    private mutating func drawOtherFeatures(hasGroups: Bool?) -> Set<Feature> {
        var drawn: Set<Feature> = [.faults]
        let sharesPerMille: KeyValuePairs<Feature, Int> = [
            .splits: hasGroups == false ? 0 : 400, .backups: 450, .proposalFaults: 250, .distances: 200,
            .promotions: 80,
            .swift: 400, .terminations: 300, .pauses: 400, .outages: 400, .objects: 300,
        ]
        for (feature, share) in sharesPerMille where random.chance(perMille: share) { drawn.insert(feature) }
        return drawn
    }

    /// Plans of bad days stay as they are, and so do those of drills that have no Swift code of their own.
    mutating func add(to plan: inout Plan) {
        guard !plan.hasApp else { return }
        guard plan.has(["drill"]) else { return addSteps(to: &plan, until: plan.steps.last?.milliseconds ?? 0) }
        guard let names = plan.drills?.namesForOwners, names.contains(where: { plan.has($0) }) else { return }
        plan.steps.removeAll { !names.contains($0[0]) }
        plan.steps.insert(Plan.Step(number: 0, milliseconds: 0, words: ["useOwners", "1", "bareNodes"]), at: 0)
    }

    private mutating func addSteps(to plan: inout Plan, until end: UInt64) {
        let count = random.draw(Self.stepCounts)
        var own = plan
        own.steps = []
        var source = StepSource([.owners], for: Cast(number: 1), count: count, in: plan, seed: random.next())
        for time in (0..<count).map({ _ in random.draw(0...end) }).sorted() { source.addNext(to: &own, at: time) }
        let nodes: OwnerSetup.Nodes = random.chance(perMille: 700) ? .bareNodes : .mixedNodes
        let setup = [
            "useOwners", "\(random.pick([1, 2, 2, 3]) ?? 1)", nodes.rawValue,
            random.chance(perMille: 800) ? "swiftObjects" : "sdkObjects",
        ]
        let last = plan.steps.map(\.number).max() ?? 0
        var added = own.steps.map {
            Plan.Step(number: last + $0.number, milliseconds: $0.milliseconds, words: $0.words)
        }[...]
        var merged = [Plan.Step(number: 0, milliseconds: 0, words: setup)]
        for step in plan.steps {
            while let next = added.first, next.milliseconds < step.milliseconds { merged.append(added.removeFirst()) }
            merged.append(step)
        }
        plan.steps = merged + added
    }
}

extension Plan {
    var ownerSetup: OwnerSetup? {
        steps.first { $0.words[0] == "useOwners" }.map {
            OwnerSetup(workerCount: min(max(1, Int($0[0]) ?? 2), 8), nodes: .init(rawValue: $0[1]) ?? .bareNodes)
        }
    }

    var hasSwiftObjects: Bool { hasObjects && has("swiftObjects") }
    var hasErrands: Bool { has("startErrand", "startPoison") }
}

extension SimulationOptions {
    /// The share of the seeds that `drawOwners` changes.
    private static let ownersPerMille = 300

    /// Gives the seed remote owners. To be called after `drawPlan`.
    /// - Parameter isCertain: otherwise only some seeds get them.
    package mutating func drawOwners(isCertain: Bool) {
        var random = SimulatedWorld(seed: seed).random("use of owners")
        guard random.chance(perMille: Self.ownersPerMille) || isCertain, plan?.ownerSetup == nil else { return }
        guard var plan else {
            owners = OwnerSetup(
                workerCount: random.draw(1...3), nodes: random.pick(OwnerSetup.Nodes.allCases) ?? .bareNodes)
            return
        }
        var planner = OwnerPlanner(seed: seed)
        planner.add(to: &plan)
        self.plan = plan
    }
}
