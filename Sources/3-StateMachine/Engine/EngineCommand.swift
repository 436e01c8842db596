import RaftoralBase
import RaftoralTemporalMessages

/// All facts about one case of `ExecutionCommand`. Its message conforms in the folder of its feature. `make proto` writes the
/// switches over all cases, so a command without a conformance does not compile.
protocol EngineCommand {
    /// Below this protocol level the engine refuses the command as outdated. A cluster reaches a level a moment before its engine.
    static var requiredLevel: UInt32 { get }
    /// The run that the command is for. It is fetched before the command is applied.
    var runTarget: Target { get }
    /// False if the command also applies in a group that does not own `default`, although its entry names no namespace.
    var needsNamespace: Bool { get }
    /// The runs to which the entry may deliver messages. They follow from the command and from the state of its run before the
    /// entry, so all replicas agree on them. The leader proposes further entries for the other messages.
    func receivers(from run: Execution) -> [RunName]
    /// Adds what `apply` reads besides the target and the receivers.
    func collectNeeds(
        in namespace: Namespace, of engine: ExecutionMachine, at milliseconds: Int64, _ needs: inout Needs)
    var expectedTasks: ExpectedTasks { get }
    var traits: CommandTraits { get }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult
}

extension EngineCommand {
    var needsNamespace: Bool { !runTarget.isInAnyNamespace }
    func receivers(from run: Execution) -> [RunName] { [] }
    func collectNeeds(in _: Namespace, of _: ExecutionMachine, at _: Int64, _: inout Needs) {}
    var expectedTasks: ExpectedTasks { .none }
    var traits: CommandTraits { [] }
}

/// The ways in which a command differs from an ordinary one. A command without traits is refused for a held run, for a run of
/// another shard, and on a full disk.
package struct CommandTraits: OptionSet {
    package let rawValue: UInt16

    package init(rawValue: UInt16) { self.rawValue = rawValue }

    /// The state store gets the change without waiting for a full batch.
    package static var isStoredAtOnce: Self { Self(rawValue: 1 << 0) }
    /// The command may use the reserve of a full disk.
    package static var freesSpace: Self { Self(rawValue: 1 << 1) }
    /// Clients and workers send it all the time, so its entry takes hand-outs along. It must not have `freesSpace`.
    package static var isFrequent: Self { Self(rawValue: 1 << 2) }
    /// It hands out a task that had to wait.
    package static var servesBacklog: Self { Self(rawValue: 1 << 3) }
    /// It begins a run, so a shard may refuse it until it has got room from its home.
    package static var mayAwaitRoom: Self { Self(rawValue: 1 << 4) }
    /// It reaches `apply` also for a held run and in a closed namespace.
    static var passesHolds: Self { Self(rawValue: 1 << 5) }
    /// It reaches an ended run in a closed namespace.
    static var passesHoldsIfEnded: Self { Self(rawValue: 1 << 6) }
    /// The home applies it, whichever shard has its run.
    static var staysAtHome: Self { Self(rawValue: 1 << 7) }
    package static var changesOwnership: Self { Self(rawValue: 1 << 8) }
    /// A batch job may apply it to each of its runs.
    static var isJobStep: Self { Self(rawValue: 1 << 9) }
}

/// The level and the target have no default, so that no command omits them. These protocols state the common ones.
protocol AnyLevelCommand: EngineCommand {}
protocol RulesLevelCommand: EngineCommand {}
protocol RunlessCommand: EngineCommand {}
/// A command for the whole group.
protocol GroupCommand: RunlessCommand {}

extension AnyLevelCommand { static var requiredLevel: UInt32 { Rules.anyLevel } }
extension RulesLevelCommand { static var requiredLevel: UInt32 { Version.rulesLevel } }
extension RunlessCommand { var runTarget: Target { .none } }
extension GroupCommand { var needsNamespace: Bool { false } }

/// The tasks that a command will probably create. The leader adds workers that wait for them to the same entry. A wrong guess
/// costs only time.
package enum ExpectedTasks {
    case none
    case firstTask(RunKind, id: String, queue: String)
    case workflowTask(of: Temporal.WorkflowExecution?)
    case nextWorkflowTask(of: LogIndex)
    /// The activities that these commands of a worker schedule.
    case activities(of: LogIndex, commands: [Temporal.Command])
}
