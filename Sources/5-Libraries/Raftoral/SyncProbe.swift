import RaftoralBase
import RaftoralTransport

/// Measures how long the disk of a standby takes to make a write durable. Confined to the loop.
package final class SyncProbe {
    /// A standby sends it in a trailer of `DescribeStandby`.
    package enum Reading: Equatable {
        /// The probe has failed.
        case unknown
        case pending
        case measured(microseconds: UInt32)

        private static let trailer = "raftoral-sync-microseconds"

        package init(_ trailers: Metadata) {
            let text = trailers.texts(Self.trailer).first ?? ""
            self = text == "pending" ? .pending : UInt32(text).map(Self.measured) ?? .unknown
        }

        func write(to trailers: inout Metadata) {
            switch self {
            case .unknown: break
            case .pending: trailers.add(Self.trailer, "pending")
            case .measured(let microseconds): trailers.add(Self.trailer, "\(microseconds)")
            }
        }

        /// 0 unless it is measured.
        package var time: Nanoseconds {
            if case .measured(let microseconds) = self { Nanoseconds(microseconds) * 1_000 } else { 0 }
        }
    }

    /// The median counts, because the estimate of a pause would multiply an outlier.
    private static let sampleCount = 3

    private let path: String
    private let environment: Environment
    private var proofID: UInt64 = 0
    private var latest = Reading.unknown

    package init(directory: String, _ environment: Environment) {
        path = "\(directory)/sync-probe"
        self.environment = environment
    }

    /// Starts one measurement for each proof, and none for the id 0.
    package func reading(forProof id: UInt64) -> Reading {
        guard id != 0, id != proofID, latest != .pending else { return latest }
        proofID = id
        latest = .pending
        sample(after: [])
        return latest
    }

    private func sample(after times: [Nanoseconds]) {
        guard times.count < Self.sampleCount else {
            latest = .measured(microseconds: UInt32(clamping: times.sorted()[times.count / 2] / 1_000))
            return
        }
        let start = environment.clock.now
        environment.work.perform { [path, disk = environment.disk] in
            (try? Self.writeDurably(path, on: disk)) != nil
        } completion: { [self] isWritten in
            if isWritten { sample(after: times + [environment.clock.now - start]) } else { latest = .unknown }
        }
    }

    /// A sync without new data may never reach the device. Blocks.
    private static func writeDurably(_ path: String, on disk: any Disk) throws {
        try? disk.remove(path)
        let file = try disk.open(path, .createNew)
        defer {
            file.close()
            try? disk.remove(path)
        }
        try [UInt8](repeating: 1, count: 4_096).withUnsafeBytes { try file.write($0, at: 0) }
        try file.synchronizeData()
    }
}
