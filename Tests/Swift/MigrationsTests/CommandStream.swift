import RaftoralBase
import RaftoralMessages
import RaftoralModel

/// Draws commands that often meet each other: few ids, few positions, old and new epochs.
struct CommandStream {
    var random: SeededRandom
    private var sequence: UInt64 = 0
    private var incarnation: Incarnation = 1
    private let isTraced: Bool

    init(seed: UInt64) { (random, isTraced) = (SeededRandom(seed: seed), seed % 2 == 0) }

    static var limits: WorkflowLimits {
        var limits = WorkflowLimits()
        limits.payloadByteCountMax = 55
        limits.checkpointCountPerRunMax = 11
        limits.historyByteCountPerRunMax = 1700
        limits.endedCountMax = 6
        limits.endedByteCountMax = 5000
        limits.runningCountMax = 9
        limits.stateByteCountMax = 16_000
        limits.variableCountMax = 12
        limits.rememberedRequestCountMax = 8
        limits.originWindowCountMax = 256
        return limits
    }

    mutating func draw(_ count: UInt64) -> UInt64 { random.next() % count }

    mutating func origin() -> ProposalID? {
        switch draw(10) {
        case 0: return nil
        case 1: return ProposalID(node: 1, incarnation: incarnation, sequence: draw(sequence + 1) + 1)
        case 2:
            return ProposalID(
                node: NodeID(draw(3) + 1), incarnation: Incarnation(draw(3) + 1), sequence: draw(900) + 1)
        default:
            if draw(200) == 0 { incarnation = Incarnation(incarnation.rawValue + 1) }
            sequence += draw(20) == 0 ? draw(500) + 1 : 1
            return ProposalID(node: 1, incarnation: incarnation, sequence: sequence)
        }
    }

    mutating func command(_ bench: Bench) -> Command {
        let runs = Array(bench.machine.allRuns.suffix(8))
        let pick = runs.isEmpty ? nil : runs[Int(draw(UInt64(runs.count)))]
        let run = draw(30) == 0 ? RunID(group: 1, index: LogIndex(draw(bench.index.rawValue + 1))) : pick?.id
        let id = run ?? RunID(group: 1, index: 1)
        let current = pick?.epoch.rawValue ?? 1
        let epoch = Epoch(draw(10) == 0 ? max(1, current + draw(3) - 1) : current)
        let position = UInt32(draw(12))
        switch draw(100) {
        case 0..<20: return start()
        case 20..<28: return end(id, epoch)
        case 28..<55: return checkpoint(id, epoch, position)
        case 55..<63:
            return .ownerChange(
                Command.OwnerChange(
                    run: id, oldOwner: pick?.owner ?? 1, newOwner: NodeID(draw(4)),
                    newOwnerIncarnation: Incarnation(draw(3) + 1), reason: .nodeFailure, epoch: epoch))
        case 63..<70:
            return .timerStart(
                Command.TimerStart(
                    run: id, epoch: epoch, position: position, key: "k\(position % 3)",
                    durationMilliseconds: draw(50) == 0 ? .max : draw(200)))
        case 70..<78:
            return .timerFire(.init(run: id, position: pick?.records.first(where: \.isPending)?.position ?? position))
        case 78..<80: return .stall(Command.Stall(run: id, epoch: epoch, reason: draw(5) == 0 ? "" : "stalled"))
        default: return variable()
        }
    }

    private mutating func start() -> Command {
        .start(
            Command.Start(
                workflowID: draw(40) == 0 ? "" : "w\(draw(12))", type: "t\(draw(3))", version: UInt32(draw(2)),
                input: payload(), owner: NodeID(draw(3) + 1), ownerIncarnation: Incarnation(draw(2) + 1),
                requestID: draw(3) == 0 ? "r\(draw(20))" : "",
                trace: isTraced
                    ? TraceContext(traceparent: "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01") : nil))
    }

    private mutating func end(_ id: RunID, _ epoch: Epoch) -> Command {
        let status = WorkflowStatus(rawValue: UInt32(draw(6) + 1)) ?? .failed
        return .end(
            Command.End(
                run: id, epoch: epoch, status: status, result: draw(2) == 0 ? payload() : nil,
                failure: status == .failed ? "failed" : ""))
    }

    private mutating func checkpoint(_ id: RunID, _ epoch: Epoch, _ position: UInt32) -> Command {
        let isFailure = draw(6) == 0
        return .checkpoint(
            Command.Checkpoint(
                run: id, epoch: epoch, position: position,
                kind: CheckpointKind(rawValue: UInt32(position % 3)) ?? .step,
                key: draw(20) == 0 ? "other" : "k\(position % 3)", value: isFailure ? nil : payload(),
                failure: isFailure ? "no" : "", attempt: UInt32(draw(3) + 1)))
    }

    private mutating func variable() -> Command {
        let key = "v\(draw(15))"
        let value = [UInt8](repeating: UInt8(draw(256)), count: Int(draw(40)))
        let requestID = draw(3) == 0 ? "r\(draw(10))" : ""
        switch draw(4) {
        case 0: return .variableDelete(DeleteRequest(key: key, requestID: requestID))
        case 1:
            return .variableCompareAndSwap(
                CompareAndSwapRequest(
                    key: key, expectedRevision: draw(3) == 0 ? 0 : draw(60), value: value, requestID: requestID))
        default: return .variablePut(PutRequest(key: key, value: value, requestID: requestID))
        }
    }

    private mutating func payload() -> Payload {
        Payload(
            encoding: draw(4) == 0 ? "x" : Payload.jsonEncoding,
            data: [UInt8](repeating: UInt8(draw(256)), count: Int(draw(60))))
    }
}
