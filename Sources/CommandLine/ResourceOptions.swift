import ArgumentParser
import RaftoralBase
import RaftoralClientCommands

/// What `serve` and `dev` may keep in memory and on disk.
struct ResourceOptions: ParsableArguments {
    @Option(
        help: "The memory that the node keeps to, such as 512MiB or 2GiB. Further runs wait on disk.",
        transform: MemorySize.argument)
    var memory = MemorySize(byteCount: Limits.memoryByteCountDefault)

    @Option(help: "The least retention that a namespace may be given, from 1s.", transform: TimeSpan.argument)
    var minRetention = TimeSpan(seconds: Int64(WorkflowLimits().retentionMillisecondsMin / 1000))

    @Option(help: ConfigOption.help, completion: .file()) var config: String?

    /// The same as flags, for a node in another process.
    var flags: [String] { ["--memory=\(memory.byteCount)", "--min-retention=\(minRetention.seconds)s"] }

    func apply(to limits: inout Limits) {
        limits.fit(memoryByteCount: memory.byteCount)
        limits.workflow.retentionMillisecondsMin = Int(minRetention.seconds) * 1000
    }
}

struct MemorySize: CustomStringConvertible {
    /// The highest value of `--memory`.
    private static let byteCountMax = 16 << 40
    /// In lower case. As in Kubernetes, a unit without the letter i is decimal.
    private static let units: [String: Double] = [
        "": 1, "k": 1e3, "m": 1e6, "g": 1e9, "t": 1e12, "ki": 0x1p10, "mi": 0x1p20, "gi": 0x1p30, "ti": 0x1p40,
    ]

    let byteCount: Int

    static func argument(_ text: String) throws -> MemorySize {
        let number = text.prefix { $0.isASCII && $0.isNumber || $0 == "." }
        let unit = text.dropFirst(number.count).lowercased()
        guard let value = Double(number), let factor = units[unit.hasSuffix("b") ? String(unit.dropLast()) : unit]
        else { throw ValidationError("write a number and a unit, such as 512MiB or 2GiB") }
        guard (Double(Limits.memoryByteCountMin)...Double(byteCountMax)).contains(value * factor) else {
            throw ValidationError(
                "the memory is from \(Self(byteCount: Limits.memoryByteCountMin)) to \(Self(byteCount: byteCountMax))")
        }
        return MemorySize(byteCount: Int(value * factor))
    }

    var description: String { byteCount.isMultiple(of: 1 << 30) ? "\(byteCount >> 30)GiB" : "\(byteCount >> 20)MiB" }
}
