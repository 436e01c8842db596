import RaftoralBase
import RaftoralCluster
import RaftoralRaft

/// Reads the proposals of a chain within a span of time, without applying them.
package struct LogScan {
    package enum Item {
        case proposal(ArchivePoint, payload: ArraySlice<UInt8>)
        case gap(ObjectHeader)
        case seal(ObjectHeader)
    }

    private let chain: ArchiveChain
    private let executor: any LoopExecutor

    package init(_ chain: ArchiveChain, executor: any LoopExecutor) { (self.chain, self.executor) = (chain, executor) }

    /// - Parameter shouldContinue: hears of the progress after each object.
    package func run(
        during milliseconds: ClosedRange<Int64>, visit: (Item) -> Void, shouldContinue: (ArchivePoint) -> Bool
    ) async throws(ArchiveError) {
        let stream = LogStream(chain, from: try await chain.name(reaching: milliseconds.lowerBound), executor: executor)
        defer { stream.close() }
        while true {
            let step = try await stream.next()
            guard case .object(let object) = step else {
                guard case .pruned(let floor) = step else { return }
                throw .refused("the entries before \(floor) were pruned while they were read. Try again")
            }
            let header = object.header
            if header.firstMilliseconds > milliseconds.upperBound { return }
            if header.kind == .seal { return visit(.seal(header)) }
            if header.kind == .gap, header.first > 1, header.lastMilliseconds >= milliseconds.lowerBound {
                visit(.gap(header))
            }
            for entry in object.entries where entry.kind == .normal && milliseconds.contains(entry.point.milliseconds) {
                guard let envelope = try? ProposalEnvelope(decoding: entry.data) else { continue }
                visit(.proposal(entry.point, payload: envelope.payload))
            }
            guard header.lastMilliseconds <= milliseconds.upperBound, shouldContinue(header.end) else { return }
        }
    }
}

extension ArchiveChain {
    /// Finds the object after the last one that ends before the time, by bisection. Times never fall along the chain.
    func name(reaching milliseconds: Int64) async throws(ArchiveError) -> LogIndex {
        var low = try await floor()
        guard milliseconds > 0, var high = try await lastName(from: low) else { return low }
        while low < high {
            let middle = LogIndex((low.rawValue + high.rawValue) / 2)
            if let name = try await logNames(after: middle - 1, countMax: 1).first, name < high,
                let header = try await self.header(name), header.kind != .seal, header.lastMilliseconds < milliseconds
            {
                low = header.last + 1
            } else {
                high = middle
            }
        }
        return low
    }
}
