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
    /// Whether the state store gets the change without waiting for a full batch.
    var isStoredAtOnce: Bool { get }
    /// Whether the command may use the reserve of a full disk.
    var freesSpace: Bool { get }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult
}

extension EngineCommand {
    var needsNamespace: Bool { !runTarget.isInAnyNamespace }
    func receivers(from run: Execution) -> [RunName] { [] }
    func collectNeeds(in _: Namespace, of _: ExecutionMachine, at _: Int64, _: inout Needs) {}
    var expectedTasks: ExpectedTasks { .none }
    var isStoredAtOnce: Bool { false }
    var freesSpace: Bool { false }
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
