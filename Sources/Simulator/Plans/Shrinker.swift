/// Shrinks a failing plan while it breaks the same rule. Each attempt is a whole run.
struct Shrinker {
    private(set) var options: SimulationOptions
    private(set) var outcome: SimulationOutcome
    private var plan: Plan
    private let rule: String
    private var attemptsLeft: Int

    init?(_ outcome: SimulationOutcome, _ options: SimulationOptions, attemptCountMax: Int) {
        guard let plan = outcome.examined?.plan, let rule = outcome.violation?.invariant else { return nil }
        (self.options, self.outcome, self.plan, self.rule, attemptsLeft) = (
            options, outcome, plan, rule, attemptCountMax
        )
    }

    mutating func shrink(report: (String) -> Void) {
        dropCasts()
        var count = Int.max
        while plan.steps.count < count, attemptsLeft > 0 {
            count = plan.steps.count
            dropWords()
            dropPieces()
            simplify()
            report("\(plan.steps.count) steps left")
        }
    }

    /// A race may need another seed for its timing, once the plan is short.
    @discardableResult
    private mutating func attempt(seedCount: UInt64 = 1, _ change: (inout Plan) -> Void) -> Bool {
        var smaller = plan
        change(&smaller)
        guard smaller.description != plan.description else { return false }
        for shift in 0..<max(seedCount, smaller.steps.count < 15 ? 2 : 1) where attemptsLeft > 0 {
            attemptsLeft -= 1
            var changed = options
            (changed.plan, changed.seed) = (smaller, options.seed &+ shift)
            let result = simulate(changed)
            guard result.violation != nil, result.examined?.brokenRules.contains(rule) == true else { continue }
            (plan, options, outcome) = (smaller, changed, result)
            return true
        }
        return false
    }

    /// Most failures need one cast, or none.
    private mutating func dropCasts() {
        let words = outcome.violation?.detail.split { !$0.isLetter && !$0.isNumber } ?? []
        let named = zip(words, words.dropFirst()).filter { $0.0 == "of" }.map { Cast(of: String($0.1)) }
        for cast in plan.casts.filter(named.contains).reversed() where attempt(seedCount: 8, { $0 = $0.part(of: cast) })
        { return }
        for cast in plan.casts.reversed() {
            attempt { $0.steps.removeAll { $0.action?.hasCast == true && $0.cast == cast } }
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
            for (argument, parameter) in (step.action?.parameters ?? []).enumerated() {
                switch parameter {
                case .word(let words): attempt { $0.steps[place].words[argument + 1] = words[0] }
                case .order: attempt { $0.steps[place].words[(argument + 1)...] = ["idle"] }
                case .id, .startedID, .childID, .earlierStep: break
                }
            }
        }
    }
}
