import RaftoralAuditor
import RaftoralBase
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// An exercise that has a healthy cluster to itself. No call is lost or late there, so it predicts whole responses, and can try
/// every option of its feature.
struct Drill: Sendable {
    let name: String
    /// Whether it can work on this cluster.
    let fits: @Sendable (Plan) -> Bool
    fileprivate let body: @Sendable (Examination, Exercise) -> Void
    /// What its findings break.
    fileprivate var rule = Rule.featuresFollowManual

    func guarding(_ rule: Rule) -> Drill { Drill(name: name, fits: fits, body: body, rule: rule) }

    /// A plan has the drills of one area.
    static let areas: [[Drill]] = [ofRuns, ofActivities, ofQueues, ofOperators, ofSwift, ofNodes]
    static let named = Dictionary(uniqueKeysWithValues: areas.joined().map { ($0.name, $0) })

    /// Makes calls in a namespace of its own.
    static func client(
        _ name: String, if fits: @escaping @Sendable (Plan) -> Bool = { _ in true },
        _ play: @escaping @Sendable (Exercise) async throws -> Void
    ) -> Drill {
        cluster(name, if: fits) { exam, client in
            exam.perform(by: client) {
                try await client.createNamespace()
                try await play(client)
                client.hasWorkers = false
                try await client.send(Temporal.DeleteNamespaceRequest(namespace: client.name))
            }
        }
    }

    /// Lets time pass by itself, so it may also stop nodes. It has to leave the cluster whole, and no run open.
    static func cluster(
        _ name: String, if fits: @escaping @Sendable (Plan) -> Bool = { _ in true },
        _ body: @escaping @Sendable (Examination, Exercise) -> Void
    ) -> Drill {
        Drill(name: name, fits: fits, body: body)
    }

    /// The parameters are those of `Planner.plan`.
    /// - Parameter area: nil if the seed chooses it.
    static func plan(seed: UInt64, of area: [Drill]? = nil, shards: Bool?) -> Plan {
        var random = SimulatedWorld(seed: seed).random("plan")
        var plan = Plan()
        plan.shardCount = shards ?? random.chance(perMille: 250) ? 2 : 1
        plan.nodeCount = !plan.hasGroups && random.chance(perMille: 250) ? 3 : 1
        plan.add((area ?? areas[random.draw(0...areas.count - 1)]).shuffled(using: &random))
        return plan
    }
}

extension Plan {
    /// Adds those that fit, and an archive if only that lets one fit.
    mutating func add(_ drills: [Drill]) {
        var archived = self
        archived.hasArchive = true
        if drills.contains(where: { !$0.fits(self) && $0.fits(archived) }) { hasArchive = true }
        for drill in drills where drill.fits(self) {
            steps.append(Step(number: steps.count + 1, milliseconds: 0, words: ["drill", drill.name]))
        }
    }
}

extension Action {
    /// Only `Drill.plan` draws it.
    static let drill = cluster("drill", .drills, rarely: .init(counts: 0...0), [.word(Drill.named.keys.sorted())]) {
        exam, step in
        guard let drill = Drill.named[step[0]], drill.fits(exam.plan) else { return }
        let (name, outside) = ("\(drill.name)-\(step.number)", exam.outside)
        let host = Exercise.Host(
            loop: exam.clients.machine.loop, environment: exam.clients.machine.environment,
            cluster: { [unowned exam] in exam.cluster },
            onWait: { [unowned outside] in outside.log.record("\(name) waits for \($0)") },
            onFailure: { [unowned outside] in outside.auditor.report(drill.rule, "\(name): \($0)") })
        let client = Exercise(name, host, seed: exam.choice(step))
        exam.perform(by: client) { try await client.awaitCalm() }
        drill.body(exam, client)
        exam.perform { client.close() }
    }
}

extension Examination {
    /// Lets time pass until the client has done this. Any error is a finding, so that no drill ends early unseen.
    func perform(by client: Exercise, _ body: @escaping () async throws -> Void) {
        guard !hasFailed else { return }
        perform { [self] in
            do {
                try await body()
            } catch {
                if !hasFailed { client.host.onFailure("it has ended early: \(error)") }
            }
        }
    }
}
