import RaftoralAuditor
import RaftoralBase
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// An exercise that has a healthy cluster to itself. No call is lost or late there, so it predicts whole responses, and can try
/// every option of its feature.
struct Drill: Sendable {
    let name: String
    /// Whether it can work on this cluster.
    let fits: @Sendable (Plan) -> Bool
    let body: @Sendable (Examination, Exercise) -> Void
    /// What its findings break.
    var rule = Rule.featuresFollowManual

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
}

extension Plan {
    /// Adds those that fit, and an archive if only that lets one fit.
    mutating func add(_ drills: [Drill]) {
        self.drills = AllDrills()
        var archived = self
        archived.hasArchive = true
        if drills.contains(where: { !$0.fits(self) && $0.fits(archived) }) { hasArchive = true }
        for drill in drills where drill.fits(self) { append(["drill", drill.name]) }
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
