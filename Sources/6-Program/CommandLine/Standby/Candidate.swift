import Raftoral
import RaftoralArchive
import RaftoralBase
import RaftoralClientCommands
import RaftoralClusterClient
import RaftoralMessages
import RaftoralNode
import RaftoralStorage
import RaftoralTransport

/// A standby that `raftoral standby promote` names, and what it was when the command last looked.
final class Candidate {
    enum State {
        case standby(StandbyReport)
        case node(ClusterStatusResponse)
        /// No process uses the directory.
        case idle(StandbyRecord)
        case silent(GRPCStatus)
    }

    /// How long `raftoral standby promote` waits for one answer.
    static let promotionCallTimeout = Nanoseconds.seconds(15)

    let address: HostPort
    /// Unless it is 0, each look asks for this proof.
    var proofID: UInt64 = 0
    private(set) var state = State.silent(GRPCStatus(.unavailable, "it was not asked yet"))
    /// The newest one that the standby has given.
    private(set) var report: StandbyReport?
    private(set) var record: StandbyRecord?
    /// How far its clock is ahead of this machine's.
    private(set) var clockLeadMilliseconds: Int64 = 0
    private(set) var sync = SyncProbe.Reading.unknown
    private let environment: Environment
    /// Set if no standby runs on the directory, so that this command measures its disk.
    private var probe: SyncProbe?
    /// Runs within this command, on a directory that was idle.
    private var own: (standby: Standby, end: Promise<Void>)?
    private var ownFailure: StandbyError?

    init(_ address: HostPort, _ environment: Environment) { (self.address, self.environment) = (address, environment) }

    convenience init(directory: String, _ environment: Environment) throws {
        let record = try StandbyRecord.load(from: StandbyFile(directory: directory, disk: environment.disk))
        guard let record, let address = HostPort(record.address) else {
            throw ClientFailure(
                "\(directory) is not the directory of a standby. Check --data-dir, or run 'raftoral standby' on it first."
            )
        }
        self.init(address, environment)
        self.record = record
        do throws(StorageError) {
            try DataDirectory.openForStandby(directory, disk: environment.disk).close()
            state = .idle(record)
            probe = SyncProbe(directory: directory, environment)
        } catch {
            guard case .lockedByAnotherProcess = error else { throw error }
        }
    }

    /// Does the work of the standby's process, without its ports.
    func follow(in directory: String, store: any ObjectStore, keys: ArchiveKeys, limits: Limits) throws {
        let standby = try Standby(
            directory: directory, address: address, clusterID: nil, store: store, keys: keys,
            machines: Node.machines(limits: limits) { Console.error($0) }, environment: environment, limits: limits)
        let (bound, end) = (LoopBound((candidate: self, standby: standby), to: environment.executor), Promise<Void>())
        own = (standby, end)
        environment.executor.start {
            do throws(StandbyError) { _ = try await bound.value.standby.run() } catch {
                bound.value.candidate.ownFailure = error
            }
            end.fulfill(())
        }
    }

    func close() async {
        own?.standby.stop()
        await own.take()?.end.wait()
    }

    func refresh() async throws {
        if let ownFailure { throw ownFailure }
        if let probe { sync = probe.reading(forProof: proofID) }
        if let standby = own?.standby {
            var report = standby.report
            report.willServe = false
            standby.prove(proofID)
            standby.hurry()
            return try take(report)
        }
        if case .idle = state { return }
        // Each look has a connection of its own, because a channel would back off while the standby becomes a node.
        let channel = GRPCChannel(
            environment, target: address, authority: nil, receiver: nil, limits: Limits().wire,
            random: SeededRandom(seed: environment.randomSeed))
        let client = NodeClient(channel, environment)
        defer { client.close() }
        let bytes: [UInt8]
        do throws(GRPCStatus) {
            bytes = try await describe(over: channel)
        } catch {
            state = .silent(error)
            guard error.code == .unimplemented else { return }
            do throws(GRPCStatus) { state = .node(try await client.status()) } catch { state = .silent(error) }
            return
        }
        guard let answer = try? DescribeStandbyResponse(decoding: bytes), let report = StandbyReport(answer) else {
            throw ClientFailure("The response from \(address) cannot be read. Promote with the standby's release.")
        }
        clockLeadMilliseconds = answer.clockMilliseconds &- environment.clock.wallMilliseconds
        try take(report)
    }

    /// `NodeClient` would drop the trailers.
    private func describe(over channel: GRPCChannel) async throws(GRPCStatus) -> [UInt8] {
        var call: ClientCall?
        let result: Result<[UInt8], GRPCStatus> = await completed {
            call = channel.unary(
                DescribeStandbyRequest.methodPath, DescribeStandbyRequest(proofID: proofID).encoded(),
                timeout: Self.promotionCallTimeout, completion: $0)
        }
        if case .success = result, let call { sync = SyncProbe.Reading(call.responseTrailers) }
        return try result.get()
    }

    private func take(_ report: StandbyReport) throws(ClientFailure) {
        guard report.record.token == record?.token ?? report.record.token else {
            throw ClientFailure(
                "The standby at \(address) uses another data directory. Check --data-dir and its --address.")
        }
        (state, self.report, record) = (.standby(report), report, report.record)
    }

    func detach(_ order: DetachStandbyRequest, timeout: Nanoseconds) async throws {
        if let standby = own?.standby {
            if let error = await completed({ standby.detach(order, completion: $0) }) { throw error }
            return
        }
        let client = NodeClient(address, environment)
        defer { client.close() }
        do throws(GRPCStatus) {
            _ = try await client.call(
                DetachStandbyRequest.methodPath, order, DescribeStandbyResponse.self, timeout: timeout)
        } catch {
            // The standby may close its port before the answer has left.
            guard order.commits, error.code == .unavailable else {
                throw ClientFailure("The standby at \(address) has not agreed: \(error.message)")
            }
        }
    }

    func isNamed(by successor: MembershipState) -> Bool {
        if case .node(let status) = state { return status.clusterID == successor.clusterID }
        if let record { return record.member(of: successor) != nil }
        return successor.members.contains { $0.address == address.description }
    }

    /// What still keeps it from being a node of the successor; nil: nothing.
    var obstacle: String? {
        switch state {
        case .standby(let report) where report.phase == .promoted && !report.willServe: nil
        case .standby(let report): "\(address): \(report.problem ?? report.activity)"
        case .node(let status):
            status.groups.allSatisfy { $0.leaderNodeID != .none } ? nil : "\(address) has no leader yet"
        case .idle: "\(address) does not run"
        case .silent(let status): report?.willServe == false ? nil : "\(address) does not answer: \(status.message)"
        }
    }
}

extension StandbyReport {
    fileprivate var activity: String {
        if phase == .sealed { return "it stores its state, and waits for the fence" }
        return imageByteCount > 0
            ? "it has loaded \(imageByteCount) bytes of an image" : "it has applied entry \(index)"
    }
}

extension NodeClient {
    convenience init(_ address: HostPort, _ environment: Environment) {
        self.init(
            environment: environment, limits: Limits().wire, target: address,
            random: SeededRandom(seed: environment.randomSeed))
    }

    func status() async throws(GRPCStatus) -> ClusterStatusResponse {
        try await call(
            ClusterStatusRequest.methodPath, ClusterStatusRequest(), ClusterStatusResponse.self,
            timeout: Candidate.promotionCallTimeout)
    }
}
