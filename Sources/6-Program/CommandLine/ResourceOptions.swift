import RaftoralArguments
import RaftoralBase
import RaftoralClientCommands
import RaftoralReactor

/// What `serve` and `dev` may use of memory, disk and processor.
struct ResourceOptions: ArgumentGroup {
    @Option(
        help: .size(
            """
            The node's memory limit, such as 512MiB or 2GiB. Runs that do not fit stay on disk. Default: 1GiB, or the \
            memory of the container or machine if that is less.
            """),
        transform: MemorySize.argument)
    var memory: MemorySize?

    @Option(
        help: .duration("The shortest retention that a namespace may be given, from 1s."), transform: TimeSpan.argument)
    var minRetention = TimeSpan(seconds: Int64(WorkflowLimits().retentionMillisecondsMin / 1000))

    @Flag(help: "Never busy-wait for work. This saves CPU time and adds latency. It is automatic under a CPU quota.")
    var noBusyWait = false

    @Option(help: ConfigOption.help, completion: .file) var config: String?

    /// The same as flags, for each of so many nodes in other processes.
    func flags(nodeCount: Int) -> [String] {
        let byteCount = memory?.byteCount ?? MemoryLimit.ofProcess.defaultByteCount(nodeCount: nodeCount)
        return ["--memory=\(byteCount)", "--min-retention=\(minRetention.seconds)s"]
            + (noBusyWait ? ["--no-busy-wait"] : [])
    }

    func apply(to limits: inout Limits) {
        limits.fit(memoryByteCount: (memory ?? .available).byteCount)
        if noBusyWait { limits.reactor.busyWaitMicrosecondsMax = 0 }
        limits.workflow.retentionMillisecondsMin = Int(minRetention.seconds) * 1000
    }
}

struct MemorySize: CustomStringConvertible {
    /// The highest value of `--memory`.
    private static let byteCountMax = 16 << 40

    /// The default of `--memory`.
    static var available: MemorySize { MemorySize(byteCount: MemoryLimit.ofProcess.defaultByteCount()) }

    let byteCount: Int

    static func argument(_ text: String) throws -> MemorySize {
        guard let value = ByteSize.parse(text)
        else { throw UsageError("write a number and a unit, such as 512MiB or 2GiB") }
        guard (Double(Limits.memoryByteCountMin)...Double(byteCountMax)).contains(value) else {
            throw UsageError(
                "the memory limit must be from \(Self(byteCount: Limits.memoryByteCountMin)) to \(Self(byteCount: byteCountMax))"
            )
        }
        return MemorySize(byteCount: Int(value))
    }

    var description: String { byteCount.isMultiple(of: 1 << 30) ? "\(byteCount >> 30)GiB" : "\(byteCount >> 20)MiB" }
}
