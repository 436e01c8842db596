import Foundation
import RaftoralArguments
import RaftoralBase
import RaftoralDrills
import RaftoralSimulator

@main
struct SimulatorCommand: ProgramCommand {
    static func main() { Invocation(Invocation.wordsOfProcess(), root: self).run().exit() }

    static let info = CommandInfo(
        name: "raftoral-sim",
        summary: "Runs whole clusters in virtual time, with faults that follow from a seed.",
        details: "The same seed gives the same events in every process: docs/internals/simulator.md.")

    @Option(help: "The first seed. Default: a random one.")
    var seed: UInt64?

    @Option(help: "How many seeds to run. (default: 1; of --speed: one for each core)")
    var count: UInt64?

    @Option(help: "Seconds of virtual time with faults, in each run. (default: 60; with groups: 30; of --speed: 300)")
    var seconds: UInt64?

    @Option(help: "Nodes of the first cluster.")
    var nodes = 3

    @Option(help: "Only faults of these classes, with commas between them: \(Fault.Kind.allCases.map(\.rawValue)).")
    var faults = ""

    @Flag(help: "No faults.")
    var calm = false

    @Flag(
        help: "Whether a seed is a random plan that the auditor judges. (default: 3 of 4 seeds, unless a flag chooses)")
    var audited: Bool?

    @Option(help: "Only plans with these features, with commas between them: \(Feature.allCases.map(\.rawValue)).")
    var features = ""

    @Option(help: "Carry out the plan in this file, as a failure prints it. The seed decides the timing.")
    var plan: String?

    @Flag(help: "Compare shards with one group on bare engines, without Raft and HTTP/2.")
    var oracle = false

    @Flag(help: "List the marks that no seed has reached, and the features that never met on one workflow.")
    var coverage = false

    @Flag(help: "Also run Temporal workers.")
    var workers = true

    @Flag(help: "Run only Temporal workflows.")
    var onlyWorkers = false

    @Flag(help: "Run only the scenarios that check the liveness of Temporal workflows, without pauses.")
    var onlyScenarios = false

    @Flag(help: "Play only the scenarios in which ended runs expire.")
    var onlyRetention = false

    @Flag(help: "Play only the scenario in which runs are exported and imported.")
    var onlyMoves = false

    @Flag(
        help: "Whether the nodes write an archive. (default: in a quarter of the seeds; another quarter has a failover)"
    )
    var archive: Bool?

    @Flag(help: "Whether groups are added and split. (default: in a quarter of the seeds)")
    var groups: Bool?

    @Flag(
        help: "Whether namespaces are spread and halved. (default: in most seeds with groups)")
    var shards: Bool?

    @Flag(help: "Whether workers execute the Swift workflows, as remote owners. (default: in 3 of 10 seeds)")
    var owners: Bool?

    @Option(help: "Play only these scenarios, with commas between them.")
    var scenarios = ""

    @Flag(help: "Run only the stories of splits; the seed selects one.")
    var groupStories = false

    @Flag(help: "Measure what the busiest node does with 4 groups, and with 16 groups on 50 nodes.")
    var scale = false

    @Flag(help: "Run only failovers to a standby.")
    var onlyFailovers = false

    @Flag(help: "Run only nodes with --bootstrap-expect, which found a cluster and lose their disks.")
    var equalNodes = false

    @Option(help: "Processes that run seeds at the same time. (default: one for each core)")
    var jobs: Int?

    @Flag(help: "Measure how much faster than real time it runs, under a light load that it prints.")
    var speed = false

    @Flag(
        "--churn --storm", help: "Nodes join, leave, move and are replaced all the time.")
    var churn = false

    @Flag(help: "With --churn or --equal-nodes: in every seed, all nodes change their addresses at once.")
    var allMove = false

    @Flag(help: "Print a line for each seed, with its trace hash.")
    var trace = false

    @Flag(help: "Print every event, to compare two runs of one seed.")
    var events = false

    @Flag(help: "Find the fewest steps or faults with which a failing seed still fails.")
    var minimise = false

    @Flag(
        "--injected-bugs --planted",
        help: "Inject known bugs, one after the other, and print which seed and rule catches each.")
    var injectedBugs = false

    @Option(help: "Only the injected bugs whose names contain this.")
    var only = ""

    @Option(
        help:
            "Run the seeds as usual, with the injected bugs whose names contain these texts, with commas between them.")
    var inject = ""

    @Option(help: Help("Inject the bug of this number and run one seed.", isHidden: true))
    var injected: Int?

    @Flag(help: Help("With --injected: leave the bug out, which has to pass.", isHidden: true))
    var control = false

    @Flag(help: Help("Run the seeds in this process; a trap ends all of them.", isHidden: true))
    var inProcess = false

    func validate() throws {
        let unknown = faults.split(separator: ",").first { Fault.Kind(rawValue: String($0)) == nil }
        if let unknown { throw UsageError("there is no class of faults '\(unknown)'") }
        if churn, groups == true || shards == true {
            throw UsageError("--churn has one group: leave out --groups and --shards")
        }
        if allMove, !churn, !equalNodes { throw UsageError("--all-move needs --churn or --equal-nodes") }
        if shards == true, groups == false {
            throw UsageError("--shards needs several groups: leave out --no-groups")
        }
        if let name = scenarios.split(separator: ",").first(where: { ScenarioKind(named: $0) == nil }) {
            throw UsageError("there is no scenario '\(name)'")
        }
        if let name = features.split(separator: ",").first(where: { Feature(rawValue: String($0)) == nil }) {
            throw UsageError("there is no feature '\(name)'")
        }
        if let added = chosenFeatures.first(where: { $0 == .objects || $0 == .owners }),
            let trouble = chosenFeatures.first(where: \.isOfBadDays)
        {
            throw UsageError("the plans of '\(trouble)' have no \(added): leave out one of the two")
        }
        if let plan {
            guard let text = planText else { throw UsageError("cannot read \(plan): give a text file in UTF-8") }
            do { _ = try Plan(text, drills: AllDrills()) } catch { throw UsageError("\(plan) is no plan: \(error)") }
        }
        if let text = inject.split(separator: ",").first(where: { Self.bug(named: $0) == nil }) {
            throw UsageError("no injected bug has '\(text)' in its name: --injected-bugs prints the names")
        }
        if count == 0 { throw UsageError("--count is at least 1") }
    }

    mutating func run() throws {
        let first = seed ?? (speed ? 1 : UInt64.random(in: 0..<1 << 40))
        if let injected { return try runInjected(Self.bugs[injected], first) }
        if injectedBugs { return try huntInjected() }
        if scale {
            guard
                reportScale(
                    seed: seed ?? 1, seconds: max(1, seconds ?? 3), isSpread: shards != false, printsEvents: events)
            else {
                throw ExitCode.failure
            }
            return
        }
        let count = self.count ?? (speed ? UInt64(processCount) : 1)
        if !inProcess { say("seeds \(first) to \(first + count - 1)") }
        if oracle {
            guard reportOracle(seeds: first..<first + count) else { throw ExitCode.failure }
            return
        }
        if speed, !inProcess {
            say("load: \(nodes) nodes; every second one workflow of three steps is started and its result awaited")
        }
        let failed = inProcess ? runAll(first..<first + count) : superviseAll(first..<first + count)
        if !inProcess { say("\(count - failed) passed, \(failed) failed") }
        if failed > 0 { throw ExitCode.failure }
    }

    // MARK: - Seeds

    private var chosenFeatures: [Feature] {
        features.split(separator: ",").compactMap { Feature(rawValue: String($0)) }
    }
    private var planText: String? { plan.flatMap { try? String(contentsOfFile: $0, encoding: .utf8) } }
    private var givenPlan: Plan? { planText.flatMap { try? Plan($0, drills: AllDrills()) } }

    /// Whether a flag asks for a workload, a cluster or faults that plans do not have.
    private var choosesOtherWork: Bool {
        [
            calm, !workers, onlyWorkers, onlyScenarios, onlyRetention, onlyMoves, groupStories, onlyFailovers,
            equalNodes,
            speed, churn, archive != nil, seconds != nil, nodes != 3, !faults.isEmpty, !scenarios.isEmpty,
        ].contains(true)
    }

    private func options(seed: UInt64) -> SimulationOptions {
        var options = SimulationOptions(seed: seed)
        if events { options.traceSink = { say($0) } }
        options.plan = givenPlan
        if plan == nil, audited ?? (!features.isEmpty || !choosesOtherWork && seed % 4 != 0) {
            options.drawPlan(
                features: chosenFeatures.isEmpty ? nil : Set(chosenFeatures), groups: shards ?? groups,
                drills: AllDrills())
        }
        if plan == nil, owners ?? (features.isEmpty && !choosesOtherWork) {
            options.drawOwners(isCertain: owners == true)
        }
        for text in inject.split(separator: ",") { Self.bug(named: text)?.add(to: &options) }
        if options.plan != nil { return options }
        if let shards { options.usesShards = shards } else { options.drawShards() }
        if let groups = shards == true ? true : groups {
            options.usesGroups = groups
        } else if archive == nil, !speed, !calm, !churn, !onlyFailovers, !equalNodes {
            options.drawGroups()
        }
        options.faultSeconds = seconds ?? (options.usesGroups ? 30 : 60)
        options.nodeCount = nodes
        options.isChurning = churn
        options.movesAllNodes = allMove
        options.usesWorkers = workers
        if onlyWorkers {
            options.clientCount = 0
            options.workerThinkMilliseconds = 200
        }
        if let archive {
            options.usesArchive = archive
        } else if !speed, !calm, !options.usesGroups, !groupStories {
            options.drawArchive()
        } else if options.usesGroups, !speed, !calm, !groupStories {
            options.usesArchive = seed % 5 == 0
        }
        if onlyFailovers {
            let stories: [FailoverStory] =
                groupStories
                ? [.plannedGroups, .cutOffGroups, .unseenSplit] : [options.usesGroups ? .randomGroups : .random]
            options.onlyFailover = stories[Int(seed % UInt64(stories.count))]
        }
        if equalNodes { options.onlyFounding = allMove ? .allMoved : FoundingStory(seed: seed) }
        if groupStories { options.play(GroupStory.allCases[Int(seed % UInt64(GroupStory.allCases.count))]) }
        if groupStories, shards == true {
            options.play(ShardStory.allCases[Int(seed % UInt64(ShardStory.allCases.count))])
        }
        if speed { makeSteady(&options) }
        if calm {
            options.profile = .calm
            options.profile?.workerThinkMilliseconds = 500
            options.profile?.scenarios = ScenarioKind.ordinary
        }
        if onlyScenarios { options.playOnly(ScenarioKind.ordinary) }
        if onlyRetention { options.playOnly([.retention, .coldStorage]) }
        if onlyMoves { options.playOnly([.move]) }
        if !scenarios.isEmpty { options.playOnly(scenarios.split(separator: ",").compactMap(ScenarioKind.init)) }
        let kinds = faults.split(separator: ",").compactMap { Fault.Kind(rawValue: String($0)) }
        if !kinds.isEmpty { options.weights = Dictionary(uniqueKeysWithValues: Set(kinds).map { ($0, 1) }) }
        return options
    }

    private func runAll(_ seeds: Range<UInt64>) -> UInt64 {
        var failed: UInt64 = 0
        var marks: Set<String> = []
        markObserver = { marks.insert($0.description) }
        for seed in seeds {
            let options = options(seed: seed)
            let (outcome, cost) = measure(options)
            say("\(cost)")
            say(Coverage.line(of: outcome, marks: marks))
            marks = []
            say(outcome.line)
            if outcome.isPassed {
                if plan != nil { say(outcome.report()) }
                continue
            }
            failed += 1
            if minimise {
                say("seed \(seed) fails; looking for what it takes …")
                sayMinimised(outcome, options)
            } else {
                say(outcome.report(leftOut: []))
            }
        }
        return failed
    }

    private func sayMinimised(_ outcome: SimulationOutcome, _ options: SimulationOptions) {
        let smallest = RaftoralSimulator.minimise(outcome, options) { say("  \($0)") }
        say(smallest.outcome.report(leftOut: smallest.options.leftOut))
    }

    private func superviseAll(_ seeds: Range<UInt64>) -> UInt64 {
        // Each process gets the flags of this one. Its own seeds follow them, and so count.
        let flags = Array(CommandLine.arguments.dropFirst())
        let supervisor = Supervisor(seeds, flags: flags, printsVerdicts: trace)
        supervisor.run(processCount: processCount)
        say(supervisor.cost.summary(supervisor.duration, seedCount: supervisor.doneCount))
        for line in supervisor.coverage.summary(inDetail: coverage) { say(line) }
        return supervisor.failedCount
    }

    private var processCount: Int { max(1, jobs ?? ProcessInfo.processInfo.activeProcessorCount) }

    /// Every second one workflow with its three steps is started and its result awaited, where nothing fails.
    private func makeSteady(_ options: inout SimulationOptions) {
        options.faultSeconds = seconds ?? 300
        options.clientCount = 1
        options.workflows = [.steady]
        options.usesVariables = false
        var profile = FaultProfile.calm
        profile.thinkMilliseconds = 985
        options.profile = profile
    }

    private func measure(_ options: SimulationOptions) -> (SimulationOutcome, Cost) {
        let before = Cost.processorSeconds
        let outcome = simulate(options)
        let cost = Cost(
            processorSeconds: Cost.processorSeconds - before, virtualSeconds: Double(outcome.virtualTime) / 1e9,
            workflows: outcome.statistics.workflowsEnded + outcome.statistics.executionsEnded,
            variables: outcome.statistics.variableOperations,
            calls: outcome.statistics.calls)
        return (outcome, cost)
    }

    // MARK: - Injected mistakes

    private static let bugs = InjectedBug.all + InjectedBug.uncaught

    private static func bug(named text: Substring) -> InjectedBug? { bugs.first { $0.name.contains(text) } }

    private func runInjected(_ bug: InjectedBug, _ seed: UInt64) throws {
        var options = bug.options(seed: seed)
        options.plan = givenPlan ?? options.plan
        if control {
            options.bugs = []
            options.leasesMissSuspends = false
            (options.distortion, options.storeDistortion) = (nil, nil)
        }
        let outcome = simulate(options)
        guard let violation = outcome.violation else { return }
        if minimise {
            say("\(bug.name), seed \(seed): looking for the faults that it takes …")
            sayMinimised(outcome, options)
        }
        say("\(violation.invariant) | \(violation.detail)")
        throw ExitCode.failure
    }

    private func huntInjected() throws {
        let bugs = Self.bugs.enumerated().filter {
            only.isEmpty ? $0.offset < InjectedBug.all.count : $0.element.name.contains(only)
        }
        let missed = Counter()
        let next = Counter()
        DispatchQueue.concurrentPerform(iterations: min(processCount, bugs.count)) { [seed] _ in
            while true {
                let index = next.increment() - 1
                guard index < bugs.count else { return }
                let (number, bug) = bugs[index]
                let first = seed ?? bug.firstSeed
                if let caught = Self.hunt(number, first..<first + bug.seedCount) {
                    say("\(bug.name) | seed \(caught.seed) | \(caught.rule)")
                } else {
                    say("\(bug.name) | NOT CAUGHT in \(bug.seedCount) seeds")
                    missed.increment()
                }
            }
        }
        say("\(bugs.count - missed.value) caught, \(missed.value) missed")
        if missed.value > 0 { throw ExitCode.failure }
    }

    private static func hunt(_ number: Int, _ seeds: Range<UInt64>) -> (seed: UInt64, rule: String)? {
        for seed in seeds {
            var rule = ""
            let arguments = ["--injected", "\(number)", "--seed", "\(seed)"]
            let result = Child.run(arguments) { rule = $0 }
            if result.isSuccess { continue }
            if let required = bugs[number].rule {
                guard rule.hasPrefix("\(required) |") else { continue }
                var own = ""
                if bugs[number].needsControl { _ = Child.run(arguments + ["--control"]) { own = $0 } }
                if own.hasPrefix("\(required) |") { continue }
            }
            if rule.isEmpty {
                rule = "the program's own invariant | \(result.brokenPlace ?? result.ending)"
            }
            return (seed, rule)
        }
        return nil
    }
}

/// A line on standard output, at once: a process that a trap ends loses what it has buffered.
func say(_ line: String) { FileHandle.standardOutput.write(Data((line + "\n").utf8)) }
