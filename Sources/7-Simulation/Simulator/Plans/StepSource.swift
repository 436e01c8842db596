import RaftoralBase

/// Draws the steps of one cast, or the troubles of the cluster. Each source weighs the actions and their arguments differently.
struct StepSource {
    private var random: SeededRandom
    private let features: Set<Feature>
    private let cast: Cast?
    private let count: Int
    private var drawnCount = 0
    private var ids: [String] = []
    private var verbs: [String] = []
    private var common: [Action] = []
    /// By the numbers of their draws.
    private var rare: [Int: Action] = [:]
    private var wordWeights: [String: Int] = [:]
    private var steps: [Plan.Step] = []

    /// - Parameter cast: nil for the cluster.
    init(_ features: Set<Feature>, for cast: Cast?, count: Int, in plan: Plan, seed: UInt64) {
        (self.features, self.cast, self.count, random) = (features, cast, count, SeededRandom(seed: seed))
        ids = ["a", "b", "c", "d", "e", "f"].prefix(random.draw(2...6)).map { $0 + (cast?.suffix ?? "") }
        verbs = Order.all.flatMap { [String](repeating: $0.verb, count: $0.weight) }
        let enabled = Action.all.filter { features.contains($0.feature) && $0.fits(plan) }
        for action in enabled where action.rarity == nil {
            let factors = action.feature == .workflows && action.name != "start" ? [0, 1, 1, 3] : [1, 1, 2, 6]
            common += [Action](repeating: action, count: action.weight * (random.pick(factors) ?? 1))
        }
        placeRare(enabled)
        // Runs that never end by themselves last through procedures of several steps. Many steps would overfill their histories.
        guard cast != nil, count <= 120, random.chance(perMille: 550) else { return }
        for word in ["finish", "complete", "fail", "work"] { wordWeights[word] = 0 }
    }

    var isExhausted: Bool { drawnCount >= count }

    /// Returns false if it has added no step, as most draws for the cluster do.
    @discardableResult
    mutating func addNext(to plan: inout Plan, at time: UInt64) -> Bool {
        drawnCount += 1
        let isDue = cast != nil || random.chance(perMille: 2 * common.count)
        let cue = rare[drawnCount] == nil ? drawCue() : nil
        let candidates = cue.map { cue in common.filter { $0.feature == cue.action?.feature } } ?? common
        guard let action = rare[drawnCount] ?? (isDue ? random.pick(candidates) : nil) else { return false }
        var arguments = draw(action.parameters)
        if let cue, action.hasCast { arguments[0] = cue[0] }
        var all = [arguments]
        // A program does the same for all its workflows at once, so their commands share batches of the log.
        if action.rarity == nil, action.hasCast, random.chance(perMille: 50) {
            all = ids.map { [$0] + arguments.dropFirst() }
        }
        for arguments in all {
            let step = Plan.Step(number: plan.steps.count + 1, milliseconds: time, words: [action.name] + arguments)
            steps.append(step)
            plan.steps.append(step)
        }
        return true
    }

    /// Operators follow a step up with another one of its feature, for the same workflow: a pause and its end, or two resets.
    private mutating func drawCue() -> Plan.Step? {
        guard random.chance(perMille: 250), let step = random.pick(steps.suffix(8)), let action = step.action else {
            return nil
        }
        return action.hasCast && action.rarity == nil && action.feature != .workflows ? step : nil
    }

    private mutating func placeRare(_ actions: [Action]) {
        // With two lasting faults, nobody could say which one has stopped the work.
        let lasting = random.pick(
            actions.filter { $0.feature == .lastingFaults }.flatMap { [String](repeating: $0.name, count: $0.weight) })
        for action in actions.reversed() where action.feature != .lastingFaults || action.name == lasting {
            guard let rarity = action.rarity else { continue }
            for _ in 0..<random.draw(rarity.counts) {
                var place = 1 + random.draw(rarity.percents) * (count - 1) / 100
                // Troubles come together.
                if cast == nil, rarity.percents == 0...100, random.chance(perMille: 300),
                    let other = random.pick(rare.keys.sorted())
                {
                    place = other + random.draw(1...80)
                }
                while rare[place] != nil { place += 1 }
                rare[place] = action
            }
        }
    }

    private mutating func draw(_ parameters: [Parameter]) -> [String] {
        parameters.flatMap { parameter -> [String] in
            switch parameter {
            case .id: return [drawID()]
            case .startedID: return [random.chance(perMille: 700) ? pick(ids.prefix(ids.count / 2)) : drawID()]
            case .childID: return [pick(ids.dropFirst(random.chance(perMille: 750) ? ids.count / 2 : 0))]
            case .word(let words): return [drawWord(words)]
            case .order:
                let verb = drawWord(verbs)
                return [verb] + draw(Order.all.first { $0.verb == verb }?.parameters ?? [])
            case .earlierStep: return ["\(drawEarlierStep()?.number ?? 0)"]
            }
        }
    }

    private mutating func pick(_ some: ArraySlice<String>) -> String { random.pick(Array(some)) ?? "" }

    /// Steps that follow each other often name the same workflow, so that they race.
    private mutating func drawID() -> String {
        var all = ids
        if let cast, features.contains(.schedules) { all += [cast.scheduledID, cast.scheduledID] }
        if let last = steps.last?[0], all.contains(last), random.chance(perMille: 400) { return last }
        return pick(all[...])
    }

    /// A late copy does most harm beside the next call of its kind. Otherwise all actions are equally likely, also the rare ones.
    private mutating func drawEarlierStep() -> Plan.Step? {
        if let recent = random.pick(steps.suffix(3)), random.chance(perMille: 600),
            let like = random.pick(steps.filter { $0.words.starts(with: recent.words.prefix(2)) }.suffix(4))
        {
            return like
        }
        let name = random.pick(Set(steps.map { $0.words[0] }).sorted())
        return random.pick(steps.filter { $0.words[0] == name })
    }

    /// Draws by rejection. A word that the source has left out has the weight 0.
    private mutating func drawWord(_ words: [String]) -> String {
        for _ in 0..<40 {
            guard let word = random.pick(words), Feature.ofWords[word].map(features.contains) != false else { continue }
            let weight = wordWeights[word] ?? random.pick([0, 1, 1, 1, 3, 3]) ?? 1
            wordWeights[word] = weight
            if random.draw(1...3) <= weight { return word }
        }
        return words[0]
    }
}
