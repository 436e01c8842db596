import RaftoralAuditor
import RaftoralBase
import RaftoralOperatorMessages
import RaftoralTemporalMessages

// An exercise runs beside the later steps, in a namespace of its own.
extension Action {
    static let ofExercises: [Action] = [
        client("exercise", .exercises, rarely: .init(counts: 1...2), [.word(ExerciseKind.ofPlans.map(\.rawValue))]) {
            clients, step in
            if let kind = ExerciseKind(rawValue: step[0]) { await clients.examination?.play(kind, step) }
        }
    ]
}

extension Examination {
    /// These troubles spare the nodes, or say when they are over.
    private static let boundedTroubles: Set<Feature> = [
        .deployments, .workerFaults, .faults, .lastingFaults, .splits, .backups, .promotions,
    ]

    fileprivate func play(_ kind: ExerciseKind, _ step: Plan.Step) async {
        // The era is odd while a restore or a promotion is under way.
        guard outside.era % 2 == 0 else { return }
        let name = "\(kind)-\(step.number)"
        let hasOpenTrouble = plan.steps.contains {
            $0.action.map { $0.feature.isOfCluster && !Self.boundedTroubles.contains($0.feature) } == true
        }
        let host = Exercise.Host(
            loop: clients.machine.loop, environment: clients.machine.environment,
            cluster: { [unowned self] in cluster },
            hasRewound: { [unowned self, unowned first = cluster, era = outside.era] in
                outside.era != era || cluster !== first
            },
            isTroubled: { [unowned self] in hasOpenTrouble || lastingFaults.hasHadAny },
            onWait: { [unowned outside] in outside.log.record("\(name) waits for \($0)") },
            onFailure: { [unowned outside] in outside.auditor.report(kind.rule, "\(name): \($0)") })
        let exercise = Exercise(name, host, seed: choice(step))
        try? await kind.play(exercise, sharesNamespace: false)
        // A restore may bring the namespace back, with work that nobody would end.
        while !outside.isWindingDown { await clients.caller.sleep(milliseconds: 500) }
        if host.hasRewound() { await clients.caller.send(Temporal.DeleteNamespaceRequest(namespace: name)) }
    }
}
