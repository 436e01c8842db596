/// A part of the product, or a kind of trouble. Each seed enables some, so that they meet in every combination ("swarm testing").
package enum Feature: String, CaseIterable, Sendable {
    case workflows, updates, queries, activities, timers, children, messages, attributes, options, exercises
    case continuations, retries, cron, cancellations, terminations, deletions
    case pauses, controls, resets, repairs, batches, schedules, limits, standalone, variables, swift
    case exports, moves, repetitions, slowUpdates, nexus, webhooks, namespaces, outages, races
    case deployments, workerFaults, faults, proposalFaults, lastingFaults, distances, splits, backups, promotions
    case functions, absentApps, slowDisks, hungDisks, bootClocks, restarts, switches, lostSites, lostGroups
    /// Has plans of its own.
    case drills
    /// `ObjectPlanner` adds its steps to those of the others.
    case objects
    /// `OwnerPlanner` does so, too. Workers then execute the Swift workflows.
    case owners

    /// `BadDayPlanner` draws the plans that have any of these.
    static let ofBadDays: [Feature] = [
        .functions, .absentApps, .slowDisks, .hungDisks, .bootClocks, .restarts, .switches, .lostSites, .lostGroups,
    ]

    package var isOfBadDays: Bool { Self.ofBadDays.contains(self) }

    /// Whether it concerns all casts of a plan. Each cast draws the others for itself.
    var isOfCluster: Bool {
        [
            .deployments, .workerFaults, .faults, .proposalFaults, .lastingFaults, .distances, .splits, .backups,
            .promotions,
        ]
        .contains(self) || isOfBadDays || self == .drills
    }

    /// Whether its actions aim at one workflow.
    var isOfWorkflows: Bool {
        !isOfCluster
            && ![
                .workflows, .options, .exercises, .standalone, .variables, .limits, .batches, .repetitions, .namespaces,
                .races, .objects, .owners,
            ].contains(
                self)
    }

    /// The arguments that a plan has only with this feature.
    var words: [String] {
        switch self {
        case .activities: ["step", "steps", "work", "withdraw"]
        case .outages: ["outage"]
        case .timers: ["timer", "delayed", "timeout"]
        case .children: ["child"]
        case .messages: ["tell"]
        case .attributes: ["memo", "attribute", "marker"]
        case .continuations: ["continue"]
        case .retries: ["retries"]
        case .cron: ["cron"]
        case .cancellations: ["askToCancel", "cancelling", "cancel"]
        case .terminations: ["terminateExisting", "terminate"]
        case .deletions: ["delete"]
        case .resets: ["reset", "large"]
        case .repairs: ["repair"]
        case .slowUpdates: ["linger"]
        case .nexus: ["operation"]
        case .webhooks: ["hooked"]
        default: []
        }
    }

    static let ofWords = Dictionary(
        uniqueKeysWithValues: allCases.flatMap { feature in feature.words.map { ($0, feature) } })

    /// The features that begin or end the runs which this one refers to. They often come with it.
    var companions: [Feature] {
        switch self {
        case .children, .nexus, .schedules: [.resets, .continuations, .terminations]
        case .resets: [.deletions, .continuations]
        case .updates, .messages: [.continuations]
        case .limits: [.terminations]
        default: []
        }
    }

    /// The features without which this one would have nothing to act on.
    var needs: [Feature] {
        switch self {
        case .controls, .repairs, .outages: [.activities]
        case .promotions: [.variables]
        case .lastingFaults: [.workerFaults]
        case .swift: [.cancellations]
        case .slowUpdates: [.updates]
        default: []
        }
    }
}
