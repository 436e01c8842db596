import Foundation
import RaftoralDrills
import XCTest

@testable import RaftoralSimulator

/// The simulator guards only what it does. A new command therefore needs a workload that gets it accepted, or a reason here.
final class CommandCoverageTests: XCTestCase {
    private static let exemptions = [
        "WorkflowCommand.timerFire": "Only earlier releases propose it.",
        "ExecutionCommand.adoptFunctions": "It converts runs of release 0.1.0, which no new cluster has.",
        "ExecutionCommand.decideObjects": "It is for namespaces of earlier releases, which no new cluster has.",
    ]

    func testEveryScenarioEndsInACalmClusterAndEveryCommandIsAccepted() throws {
        let all = try ["WorkflowCommand", "ExecutionCommand", "Command"].flatMap(Self.cases) + Self.fenceEntries()
        var accepted = Set<String>()
        var missing: [String] { all.filter { !accepted.contains($0.lowercased()) && !isExempt($0) } }
        func run(_ options: SimulationOptions, _ label: String) -> SimulationStatistics {
            var options = options
            options.recordsCommands = true
            let outcome = simulate(options)
            XCTAssertNil(outcome.violation, label)
            accepted.formUnion(outcome.statistics.acceptedCommands.map { $0.lowercased() })
            return outcome.statistics
        }

        // The injected bugs of the scenarios are caught with these options. Without a bug no rule is broken.
        for kind in ScenarioKind.ordinary where !kind.features.contains(.races) {
            var options = SimulationOptions(seed: 1)
            options.faultSeconds = 6
            options.playCalmly(kind)
            let statistics = run(options, "\(kind)")
            guard kind.features.isEmpty else {
                XCTAssertGreaterThan(statistics.executionsStarted, 1, "\(kind)")
                continue
            }
            XCTAssertGreaterThan(statistics.scenarios, 1, "\(kind)")
            // Refused starts count as a disturbance, and these scenarios have no rule with a time.
            if kind != .quotas, kind != .move {
                XCTAssertGreaterThan(statistics.calmScenarios, 0, "\(kind)")
            }
        }
        var exercises = SimulationOptions(seed: 1)
        let kinds = ExerciseKind.ofPlans + [.overlap, .overlap, .standalone, .standalone, .operations, .operations]
        exercises.plan = try Plan(
            "nodes 1 shards 1 archive false\n" + kinds.enumerated().map { "\($0 + 1) 0 exercise \($1)\n" }.joined())
        _ = run(exercises, "exercises")
        let races = Race.Kind.allCases.enumerated().map { "\($0 + 1) 0 race \($1)\n" }.joined()
        for shardCount in [1, 3] {
            var options = SimulationOptions(seed: 1)
            options.plan = try Plan("nodes 1 shards \(shardCount) archive false\n" + races)
            XCTAssertGreaterThan(run(options, "races").executionsEnded, Race.Kind.allCases.count)
        }
        var validators = SimulationOptions(seed: 1)
        validators.plan = try Plan("nodes 1 shards 1 archive false\n1 0 drill swiftControls\n", drills: AllDrills())
        _ = run(validators, "validators")
        // A run reports a signal that does not fit as its trouble.
        var messages = SimulationOptions(seed: 1)
        messages.plan = try Plan("nodes 1 shards 1 archive false\n1 0 drill swiftMessages\n", drills: AllDrills())
        _ = run(messages, "messages")
        var deploys = SimulationOptions(seed: 1)
        deploys.plan = try Plan("nodes 1 shards 1 archive false\n1 0 drill declaredOverrides\n", drills: AllDrills())
        _ = run(deploys, "deploys")
        var outcomes = SimulationOptions(seed: 1)
        outcomes.plan = try Plan("nodes 1 shards 2 archive false\n1 0 drill outcomes\n", drills: AllDrills())
        _ = run(outcomes, "outcomes")
        var steps = SimulationOptions(seed: 2)
        steps.plan = try Plan(
            "nodes 1 shards 1 archive false\n1 0 start a plain refuse steps\n2 2500 signal a current steps")
        _ = run(steps, "steps")
        var failover = SimulationOptions(seed: 1)
        failover.onlyFailover = .liftedBound
        _ = run(failover, "failover")
        var groups = SimulationOptions(seed: 1)
        groups.play(.move)
        groups.playOnly([.nexus])
        _ = run(groups, "groups")
        var shards = SimulationOptions(seed: 1)
        shards.play(ShardStory.halving)
        shards.playOnly([.drainage])
        _ = run(shards, "shards")
        var registry = SimulationOptions(seed: 1)
        registry.drawPlan(features: [.namespaces, .nexus], groups: true)
        _ = run(registry, "registry")
        var losses = SimulationOptions(seed: 1)
        losses.plan = try Plan(
            """
            nodes 1 shards 1 archive false
            1 0 backUp
            2 2000 start a plain refuse child d terminating idle
            3 2600 export a
            4 4000 restore plain
            5 4100 revive a
            """)
        _ = run(losses, "losses")
        var move = SimulationOptions(seed: 1)
        move.plan = try Plan(
            """
            nodes 1 shards 1 archive false
            1 0 start a plain refuse idle
            2 500 moveAndUndo a 10 once
            3 3000 signal a current idle
            """)
        _ = run(move, "move")
        var doubts = SimulationOptions(seed: 1)
        doubts.plan = try Plan(
            """
            nodes 1 shards 1 archive false
            1 0 start a plain refuse steps
            2 100 backUp
            3 600 freezeWorkers 3000
            4 600 restore plain
            5 1000 decideLost retrying
            """)
        _ = run(doubts, "doubts")
        var holds = SimulationOptions(seed: 1)
        holds.plan = try Plan(
            """
            nodes 1 shards 1 archive false
            1 0 start a plain refuse idle
            2 0 createSchedule b skip complete
            3 1500 backUp
            4 3000 restore plain
            5 3000 restartWorkers all
            6 3100 signal a current step single
            7 3200 signal a current outage brittle
            8 5400 release
            """)
        _ = run(holds, "holds")
        var outage = SimulationOptions(seed: 1)
        outage.plan = try Plan(
            """
            nodes 1 shards 1 archive false
            1 0 start a plain refuse outage brittle
            2 1500 answerSteps a retrying
            3 1500 start b plain refuse fail
            4 3000 callOff b dismissing
            5 3000 start c plain refuse operation d starting idle
            6 4500 signal c current withdraw
            """)
        _ = run(outage, "outage")
        // The end of a caller frees a key, in an entry that has not read the next call.
        var objects = SimulationOptions(seed: 1)
        objects.plan = try Plan(
            """
            nodes 1 shards 1 archive false
            1 0 startCaller k freshID addLater awaited flanked
            2 200 endCall k latestCaller byTermination
            3 2000 correctObject k
            4 2500 callObject k freshID add postponed
            5 2600 deleteObject k
            """)
        _ = run(objects, "objects")
        var owners = SimulationOptions(seed: 1)
        owners.plan = try Plan(
            """
            nodes 1 shards 1 archive false
            0 0 useOwners 1 bareNodes
            1 0 startErrand 1 queuedSteps streamingStep
            2 100 killOwner killed all 50
            """)
        _ = run(owners, "owners")
        var removal = SimulationOptions(seed: 1)
        removal.plan = try Plan(
            """
            nodes 1 shards 1 archive false
            1 0 split whole toTheEnd plain
            2 3000 split whole toTheEnd plain
            3 6000 removeGroups
            """)
        _ = run(removal, "removal")
        // The leader is cut off while tasks are on their way to forwarded polls.
        let cuts = (0..<60).map { index -> String in
            let (round, place) = (index / 5 + 1, index % 5)
            if place == 4 { return "\(index + 1) \(3_000 * round + 3 + round % 3) fault isolateFault leader 1500" }
            let name = ["a", "b", "c", "d"][place]
            return "\(index + 1) \(3_000 * round + place) start \(name) plain refuse finish"
        }
        for seed: UInt64 in 1...10 where !accepted.contains("executioncommand.reclaimtask") {
            var options = SimulationOptions(seed: seed)
            options.plan = try Plan("nodes 3 shards 1 archive false\n" + cuts.joined(separator: "\n"))
            _ = run(options, "cuts \(seed)")
        }
        // The other commands need the clients and the workers, a lost leader, or a choice that seed 1 has not made.
        for seed: UInt64 in 1...40 where !missing.isEmpty {
            var options = SimulationOptions(seed: seed)
            options.faultSeconds = 12
            options.weights = [.kill: 1, .transferLeader: 2, .reset: 3, .isolate: 1]
            options.hasTightLimits = true
            options.workerThinkMilliseconds = 300
            if seed % 4 == 0 { options.playOnly([.batch]) }
            if seed % 4 == 1 { options.drawPlan(features: [.webhooks, .terminations], groups: false) }
            if seed % 4 == 2 {
                options.drawPlan(features: [.resets, .continuations, .nexus, .attributes, .queries], groups: false)
            }
            _ = run(options, "seed \(seed)")
        }

        XCTAssertEqual(missing, [], "no workload of the simulator gets these commands accepted")
        let joined = accepted.filter { $0.hasPrefix("handoutwith.") }
        let shared: Set = ["handoutwith.startworkflowtask", "handoutwith.startactivity"]
        XCTAssertFalse(joined.isDisjoint(with: shared), "no hand-outs share an entry")
        XCTAssertFalse(joined.isSubset(of: shared), "no hand-out joins a caller's command")
        for name in Self.exemptions.keys {
            XCTAssertTrue(all.contains { $0.lowercased() == name.lowercased() }, "\(name) does not exist")
            XCTAssertFalse(accepted.contains(name.lowercased()), "\(name) needs no exemption")
        }
    }

    private func isExempt(_ name: String) -> Bool {
        Self.exemptions.keys.contains { $0.lowercased() == name.lowercased() }
    }

    /// Returns the cases of `FenceEntry`, which no `.proto` file declares.
    private static func fenceEntries() throws -> [String] {
        let file = URL(fileURLWithPath: #filePath + "/../../../../Sources/2-Server/Cluster/Fence/FenceEntry.swift")
            .standardized
            .path
        let cases = try String(contentsOfFile: file, encoding: .utf8).components(separatedBy: "\n    case ").dropFirst()
        XCTAssertGreaterThan(cases.count, 3)
        return cases.map { "FenceEntry.\($0.prefix(while: \.isLetter))" }
    }

    /// Returns the fields of the message's `oneof` without their underscores, such as `ExecutionCommand.resetpiece`.
    static func cases(of message: String) throws -> [String] {
        let folder = URL(fileURLWithPath: #filePath + "/../../../../proto").standardized.path
        let text = try FileManager.default.subpathsOfDirectory(atPath: folder).filter { $0.hasSuffix(".proto") }
            .map { try String(contentsOfFile: folder + "/" + $0, encoding: .utf8) }.joined()
        let lines = text.split(separator: "\n").map { $0.components(separatedBy: "//")[0] }
        let fields = lines.drop { $0 != "message \(message) {" }.drop { !$0.contains("oneof") }.dropFirst()
            .prefix { !$0.contains("}") }.filter { $0.contains("=") }
        XCTAssertGreaterThan(fields.count, 10, message)
        return fields.map { "\(message).\($0.split(separator: " ")[1].filter { $0 != "_" })" }
    }
}
