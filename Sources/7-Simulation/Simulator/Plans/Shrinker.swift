/// Shrinks a failing plan while it breaks the same rule. Each attempt is a whole run.
struct Shrinker {
    private(set) var options: SimulationOptions
    private(set) var outcome: SimulationOutcome
    private var plan: Plan
    private let rule: String
    /// A run costs its steps, and `setUpStepCount` for its cluster.
    private var stepsLeft: Int
    /// Each change shifts the timing, so a race needs several seeds to show again.
    private var isRace = false
    private let report: (String) -> Void

    private static let setUpStepCount = 40
    /// What one attempt may cost, with all its seeds.
    private static let attemptStepCount = 500

    init?(
        _ outcome: SimulationOutcome, _ options: SimulationOptions, attemptCountMax: Int,
        report: @escaping (String) -> Void
    ) {
        guard let plan = outcome.examined?.plan, let rule = outcome.violation?.invariant else { return nil }
        self.options = options
        self.outcome = outcome
        self.plan = plan
        self.rule = rule
        self.report = report
        stepsLeft = attemptCountMax * Self.attemptStepCount
    }

    mutating func shrink() {
        dropCasts()
        dropSteps()
        guard plan.steps.count > 8, !isRace else { return }
        isRace = true
        dropSteps()
    }

    private mutating func dropSteps() {
        var count = Int.max
        while plan.steps.count < count, stepsLeft > 0 {
            count = plan.steps.count
            dropWords()
            dropPieces()
            simplify()
        }
    }

    /// - Parameter effort: multiplies the seeds, for a change that would save much.
    @discardableResult
    private mutating func attempt(effort: Int = 1, _ change: (inout Plan) -> Void) -> Bool {
        var smaller = plan
        change(&smaller)
        guard smaller.description != plan.description else { return false }
        let cost = smaller.steps.count + Self.setUpStepCount
        let seedCount = isRace || effort > 1 ? max(1, effort * Self.attemptStepCount / cost) : 1
        for shift in 0..<UInt64(seedCount) where stepsLeft > 0 {
            stepsLeft -= cost
            var changed = options
            (changed.plan, changed.seed) = (smaller, options.seed &+ shift)
            let result = simulate(changed)
            guard result.violation?.invariant == rule else { continue }
            if smaller.steps.count < plan.steps.count { report("\(smaller.steps.count) steps left") }
            (plan, options, outcome) = (smaller, changed, result)
            return true
        }
        return false
    }

    /// Most failures need one cast, or none. Findings name it, as in "run 1 of a2".
    private mutating func dropCasts() {
        let words = outcome.violation?.detail.split { !$0.isLetter && !$0.isNumber } ?? []
        let named = zip(words, words.dropFirst()).first {
            ["of", "namespace"].contains($0) && !["run", "event", "activity"].contains($1)
        }
        if let cast = named.map({ Cast(of: String($0.1)) }) {
            if attempt(effort: 6, { $0.steps.removeAll { $0.action?.hasCast != true || $0.cast != cast } }) { return }
            if attempt(effort: 12, { $0 = $0.part(of: cast) }) { return }
        }
        var size = plan.casts.count
        while size > 0 {
            let casts = plan.casts
            for end in stride(from: casts.count, to: 0, by: -size) {
                let some = casts[max(0, end - size)..<end]
                attempt { $0.steps.removeAll { $0.action?.hasCast == true && some.contains($0.cast) } }
            }
            size /= 2
        }
    }

    /// Whole actions and whole workflows go first, the most frequent first.
    private mutating func dropWords() {
        let words = plan.steps.flatMap { step in [step.words[0]] + (step.action?.hasCast == true ? [step[0]] : []) }
        let counts = Dictionary(words.map { ($0, 1) }, uniquingKeysWith: +)
        for (word, count) in counts.sorted(by: { ($1.value, $0.key) < ($0.value, $1.key) }) where count > 1 {
            attempt { $0.steps.removeAll { $0.words[0] == word || $0[0] == word } }
        }
    }

    /// Delta debugging, from the end: halves, then quarters, down to single steps.
    private mutating func dropPieces() {
        var size = plan.steps.count
        while size > 1 {
            size = (size + 1) / 2
            var end = plan.steps.count
            while end > 0 {
                attempt { $0.steps.removeSubrange(max(0, end - size)..<end) }
                end -= size
            }
        }
    }

    private mutating func simplify() {
        attempt { $0.nodeCount = 1 }
        attempt { $0.shardCount = max(1, $0.shardCount - 1) }
        attempt { $0.hasArchive = false }
        for (place, step) in plan.steps.enumerated() where plan.steps.count < 15 {
            for (argument, parameter) in (step.action?.parameters ?? []).enumerated()
            where argument + 1 < step.words.count {
                switch parameter {
                case .word(let words): attempt { $0.steps[place].words[argument + 1] = words[0] }
                case .order: attempt { $0.steps[place].words[(argument + 1)...] = ["idle"] }
                case .id, .startedID, .childID, .earlierStep: break
                }
            }
        }
    }
}
