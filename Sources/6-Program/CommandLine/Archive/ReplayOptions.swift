import RaftoralArguments
import RaftoralBase
import RaftoralClientCommands
import RaftoralCluster
import RaftoralNode

/// The resources of a command that replays an archive.
struct ReplayOptions: ArgumentGroup {
    @Option(help: .size("The memory limit of the replay, such as 512MiB."), transform: MemorySize.argument)
    var memory = MemorySize.available

    @Include var skipping: SkipOptions

    /// - Parameter stateCount: so many states share the memory.
    func resources(stateCount: Int) -> (limits: Limits, machines: StateMachines) {
        var limits = Limits()
        limits.fit(memoryByteCount: memory.byteCount / stateCount)
        return (limits, Node.machines(limits: limits, skipping: skipping.entries) { Console.error($0) })
    }
}
