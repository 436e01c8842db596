import RaftoralBase
import RaftoralCluster
import RaftoralRaft

/// Reads the proposals of a chain within a span of time, without applying them.
package struct LogScan {
    package enum Item {
        case proposal(ArchivePoint, payload: ArraySlice<UInt8>)
        case gap(ObjectHeader)
        case seal(ObjectHeader)
        /// The scan leaves an object out for this reason.
        case damage(String)
    }

    private let chain: ArchiveChain
    private let executor: any LoopExecutor

    package init(_ chain: ArchiveChain, executor: any LoopExecutor) { (self.chain, self.executor) = (chain, executor) }

    /// - Parameter shouldContinue: hears of the progress after each object.
    package func run(
        during milliseconds: ClosedRange<Int64>, visit: (Item) -> Void, shouldContinue: (ArchivePoint) -> Bool
    ) async throws(ArchiveError) {
        var stream = LogStream(chain, from: try await chain.name(reaching: milliseconds.lowerBound), executor: executor)
        defer { stream.close() }
        while true {
            let step: LogStream.Step
            do throws(ArchiveError) { step = try await stream.next() } catch {
                guard error.isDamage, try await ArchiveImages(chain).lastHealing()?.logName ?? 0 > stream.position,
                    let next = try await chain.logNames(after: stream.position, countMax: 1).first
                else { throw error }
                visit(.damage(error.cause))
                stream.close()
                stream = LogStream(chain, from: next, executor: executor)
                continue
            }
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
            if let header = try await firstReadableHeader(in: middle..<high), header.kind != .seal,
                header.lastMilliseconds < milliseconds
            {
                low = header.last + 1
            } else {
                high = middle
            }
        }
        return low
    }

    private func firstReadableHeader(in range: Range<LogIndex>) async throws(ArchiveError) -> ObjectHeader? {
        var after: LogIndex = range.lowerBound - 1
        while let name = try await logNames(after: after, countMax: 1).first, name < range.upperBound {
            if let found = try await unlessDamaged({ () throws(ArchiveError) in try await header(name) }) {
                return found
            }
            after = name
        }
        return nil
    }
}
