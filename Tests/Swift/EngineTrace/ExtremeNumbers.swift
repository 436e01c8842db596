import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralProtobuf

/// Replays entries with numbers that no proposer would let pass, because `apply` must not rely on its checks.
struct ExtremeNumbers {
    /// Traces in which one field is tried.
    private static let traceCountMax = 2
    /// Deadlines that are played after the last entry.
    private static let dueEntryCountMax = 5
    /// Leaders stamp no entry with a time after the year 2199.
    private static let lastMilliseconds: Int64 = 7_258_118_400_000

    private(set) var caseCount = 0
    private var traceCounts: [[UInt64]: Int] = [:]

    mutating func play(
        _ entries: [TracedEngine.Entry], of trace: String, level: UInt32, on makeEngine: () throws -> TracedEngine
    ) throws {
        var tried: Set<[UInt64]> = []
        for (position, entry) in entries.enumerated() {
            let variants = entry.variants.filter {
                !tried.contains($0.path) && traceCounts[$0.path, default: 0] < Self.traceCountMax
            }
            tried.formUnion(variants.map(\.path))
            for (path, value, changed) in variants {
                caseCount += 1
                var log = entries
                log[position] = changed
                let note = TrapNote { [caseCount] in
                    "case \(caseCount) traps: \(trace), entry \(position + 1), field \(path) = \(value)\n"
                }
                note.begin()
                Self.play(log, level: level, on: try makeEngine())
                withExtendedLifetime(note) { note.end() }
            }
        }
        for path in tried { traceCounts[path, default: 0] += 1 }
    }

    private static func play(_ log: [TracedEngine.Entry], level: UInt32, on engine: TracedEngine) {
        guard var context = log.last?.context else { return }
        engine.begin(level: level, at: 1_000_000)
        for entry in log { engine.replay(entry) }
        context.origin = nil
        for _ in 0..<dueEntryCountMax {
            guard let due = engine.nextDeadlineMilliseconds, due < lastMilliseconds else { return }
            context.index = context.index + 1
            context.timeMilliseconds = max(context.timeMilliseconds, due)
            guard let (command, namespace) = engine.dueCommand(at: context.timeMilliseconds, index: context.index)
            else { return }
            context.namespace = namespace
            engine.replay(.execution(command, context, offers: []))
        }
    }

    /// Any bytes that are a sequence of fields count as a message, because commands carry some messages encoded.
    fileprivate static func variants(of message: ArraySlice<UInt8>) -> [(path: [UInt64], value: String, bytes: [UInt8])]
    {
        var found: [(path: [UInt64], value: String, bytes: [UInt8])] = []
        var fields = ProtobufFields(message)
        while fields.leftByteCount > 0 {
            let start = message.endIndex - fields.leftByteCount
            guard let (number, value) = try? fields.next() else { return [] }
            let (before, after) = (message[..<start], message[(message.endIndex - fields.leftByteCount)...])
            func add(_ path: [UInt64], _ value: String, _ field: [UInt8]) {
                found.append(([number] + path, value, Array(before) + field + Array(after)))
            }
            if case .bytes(let content) = value {
                for inner in variants(of: content) {
                    var field: [UInt8] = []
                    field.appendField(number, inner.bytes)
                    add(inner.path, inner.value, field)
                }
            } else {
                let field = message[start..<after.startIndex]
                for (value, bytes) in extremes(number, like: field) { add([], value, bytes) }
            }
        }
        return found
    }

    /// The lowest bits of a field's first byte tell a varint from a number of 8 or 4 bytes.
    private static func extremes(_ number: UInt64, like field: ArraySlice<UInt8>) -> [(String, [UInt8])] {
        let fractions: [Double] = [.nan, .infinity, -.infinity]
        switch field[field.startIndex] & 7 {
        case 1: return fractions.map { ("\($0)", Array(field.dropLast(8)) + withUnsafeBytes(of: $0) { Array($0) }) }
        case 5:
            return fractions.map { ("\($0)", Array(field.dropLast(4)) + withUnsafeBytes(of: Float($0)) { Array($0) }) }
        default:
            let integers: [Int64] = [.max, .min, -1, Int64(Int32.max), Int64(Int32.min)]
            return integers.map { value in
                var bytes: [UInt8] = []
                bytes.appendField(number, varint: UInt64(bitPattern: value))
                return ("\(value)", bytes)
            }
        }
    }
}

extension TracedEngine.Entry {
    fileprivate var context: ApplyContext {
        switch self {
        case .execution(_, let context, _), .own(_, let context): context
        }
    }

    /// The paths of Raftoral's own commands begin with 0.
    fileprivate var variants: [(path: [UInt64], value: String, entry: Self)] {
        switch self {
        // These carry states that a node has derived. `FuzzHistories` varies the files that it derives them from.
        case .execution(.importRun, _, _), .execution(.resetPiece, _, _): []
        case .execution(let command, let context, let offers):
            ExtremeNumbers.variants(of: command.encoded()[...]).compactMap { path, value, bytes in
                (try? ExecutionCommand(stored: bytes)).map {
                    (path, value, Self.execution($0, context, offers: offers))
                }
            }
        case .own(let command, let context):
            ExtremeNumbers.variants(of: command.encoded()[...]).compactMap { path, value, bytes in
                (try? Command(decoding: bytes)).map { ([0] + path, value, Self.own($0, context)) }
            }
        }
    }
}
