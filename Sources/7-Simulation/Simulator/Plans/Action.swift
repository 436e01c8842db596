/// What the planner draws for one argument of an action.
enum Parameter: Sendable {
    /// One of the few workflow ids that the actions of a cast share.
    case id
    /// Clients mostly start the first of them, and workflows the last, or few children would find their ids free.
    case startedID, childID
    /// The first word is the plainest, which a shrunk plan prefers.
    case word([String])
    /// An `Order` with its arguments, so it comes last.
    case order
    case earlierStep

    /// `current` leaves the run id out. The others name a run that a client or a worker has heard of.
    static let run = Parameter.word(["current", "current", "current", "newest", "previous", "first"])
}

/// One kind of step. It has no script: any action may follow any other, and the auditor judges what comes of it.
struct Action: Sendable {
    enum Body {
        /// Runs beside the later steps.
        case client(@Sendable (Clients, Plan.Step) async -> Void)
        /// The later steps wait for it.
        case cluster(@Sendable (Examination, Plan.Step) -> Void)
    }

    /// How often a plan has the action, and in which part of it.
    struct Rarity {
        var counts: ClosedRange<Int>
        var percents = 0...100

        static let once = Rarity(counts: 1...1)
    }

    let name: String
    let feature: Feature
    let weight: Int
    let parameters: [Parameter]
    let body: Body
    /// Nil: the planner draws the action by its weight.
    var rarity: Rarity?
    var fits: @Sendable (Plan) -> Bool = { _ in true }

    static let all: [Action] =
        [
            ofWorkflows, ofOperators, ofVerdicts, ofSchedules, ofActivities, ofAnswers, ofNexus, ofNamespaces,
            ofDeployments, ofExercises,
            ofTransfers, ofSamples, ofRaces,
            ofVariables, ofFaults, ofClusters, ofBadDays, ObjectStep.actions, ofOwners,
        ].flatMap { $0 } + [drill]
    static let named = Dictionary(uniqueKeysWithValues: all.map { ($0.name, $0) })

    static func client(
        _ name: String, _ feature: Feature, weight: Int = 4, rarely rarity: Rarity? = nil,
        _ parameters: [Parameter] = [],
        _ body: @escaping @Sendable (Clients, Plan.Step) async -> Void
    ) -> Action {
        Action(
            name: name, feature: feature, weight: weight, parameters: parameters, body: .client(body), rarity: rarity)
    }

    static func cluster(
        _ name: String, _ feature: Feature, weight: Int = 1, rarely rarity: Rarity? = nil,
        _ parameters: [Parameter] = [],
        if fits: @escaping @Sendable (Plan) -> Bool = { _ in true },
        _ body: @escaping @Sendable (Examination, Plan.Step) -> Void
    ) -> Action {
        Action(
            name: name, feature: feature, weight: weight, parameters: parameters, body: .cluster(body),
            rarity: rarity, fits: fits)
    }

    /// Whether its first argument is a workflow id. Some actions take only the cast from it.
    var hasCast: Bool {
        switch parameters.first {
        case .id, .startedID, .childID: true
        default: false
        }
    }
}
