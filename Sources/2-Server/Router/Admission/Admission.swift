import RaftoralBase
import RaftoralTelemetry
import RaftoralTransport

/// Decides when the handler of a call runs, so that namespaces share the node, and starts yield to running workflows.
///
/// Behind this point everything is first come, first served: the loop, the log and `apply`. So each namespace may have the same window
/// of commands and reads in flight, and its further calls wait here. Confined to the loop.
///
/// - Wait before refusing. A refused caller sends its payload again, which costs the node more than keeping the call.
/// - A lasting flood is refused unread. When waiting has not helped, the line of starts stays short. The router reads
///   only the namespace of a further start, checks the role, and sends a status that is encoded once. Starts over HTTP,
///   of Swift workflows, or with an audit log are still decoded.
/// - Each node counts the quota of calls by itself. Dividing it by the number of nodes would give a client with one
///   connection only a part. Counting at the leader would add a round trip.
package final class Admission {
    /// The calls of a namespace keep to its window for this long after another namespace was active.
    static let sharingMilliseconds: UInt64 = 5_000
    /// A call waits for its namespace's share for this long, or for half of its time. Then a poll proceeds, and a client is refused.
    static let shareWaitMillisecondsMax: UInt64 = 5_000
    /// A worker's report proceeds after this time, so that its task does not time out.
    static let reportWaitMillisecondsMax: UInt64 = 250
    /// Waiting calls of one namespace that proceed or are refused in one turn.
    static let releasedCountPerTurnMax = 256
    /// The starts that may wait while their namespace sheds load. Further ones are refused at once.
    static let sheddingStartCountMax = 4_096
    /// A namespace sheds load for this long after one of its starts was refused for lack of room, or has waited this long in vain.
    static let sheddingMilliseconds: UInt64 = 1_000

    /// What the group can take.
    package enum Intake {
        case open
        /// Further runs would soon make all entries wait for the state store.
        case storeIsBehind
        /// The group has no leader, or refuses commands. The handlers tell their callers why.
        case broken
    }

    /// A command or a read in flight.
    package struct Ticket {
        fileprivate let tenant: Tenant
        fileprivate let lane: Tenant.Lane
        fileprivate let byteCount: Int
    }

    package let tenants: Tenants
    private let clock: any Clock
    private let waitingByteCountMax: Int
    private var window = AdmissionWindow()
    /// The call whose handler runs.
    private var current: (tenant: Tenant, lane: Tenant.Lane)?
    /// The tenants with waiting calls.
    private var line: [Tenant] = []
    private var waitingByteCount = 0
    private var activeName: String?
    /// Nil while only one namespace is active.
    private var sharedUntil: Nanoseconds?

    package init(clock: any Clock, limits: Limits) {
        self.clock = clock
        waitingByteCountMax = Int(
            clamping: max(limits.node.unstoredByteCountMax, UInt64(limits.largeMessageByteCountMax)))
        tenants = Tenants(clock: clock, labelCountMax: limits.telemetry.labelSetCountPerFamilyMax)
    }

    // MARK: - Calls

    /// Runs the handler and returns true if the namespace has room. Otherwise the call has to `wait`.
    @inline(__always)
    package func pass(_ kind: LoadKind, of namespace: String, _ handler: () -> Void) -> Bool {
        let tenant = tenants[namespace]
        let lane = tenant.lane(kind)
        guard lane.waiting.isEmpty, hasRoom(in: lane, of: tenant) else { return false }
        run(in: lane, of: tenant, handler)
        return true
    }

    /// Calls `proceed` when it is the call's turn, unless the call is refused or cancelled before.
    package func wait(
        _ call: any ServiceCall, _ kind: LoadKind, of namespace: String, byteCount: Int, proceed: @escaping () -> Void
    ) {
        let (tenant, now) = (tenants[namespace], clock.now)
        let (lane, byteCount) = (tenant.lane(kind), byteCount + AdmissionWindow.workOverheadByteCount)
        guard kind != .start || !isShedding(tenant), makeRoom(forByteCount: byteCount, kind, of: tenant) else {
            return kind.isRefusable
                ? refuse(call, of: tenant, sheds: kind == .start) : run(in: lane, of: tenant, proceed)
        }
        let patience = min(
            .milliseconds(kind == .report ? Self.reportWaitMillisecondsMax : Self.shareWaitMillisecondsMax),
            call.deadline.map { ($0 - min($0, now)) / 2 } ?? .max)
        lane.waiting.append(
            .init(call: call, byteCount: byteCount, arrival: now, expiry: now + patience, proceed: proceed))
        tenant.waitingByteCount += byteCount
        tenant.counts.waitingCount += 1
        waitingByteCount += byteCount
        if !tenant.isInLine { line.append(tenant) }
        tenant.isInLine = true
    }

    @inline(__always)
    private func hasRoom(in lane: Tenant.Lane, of tenant: Tenant) -> Bool {
        // No kind of call starves: an activity may wait for a workflow that it starts.
        if lane.flyingByteCount == 0 { return true }
        if window.isProbing, !line.isEmpty { return false }
        if sharedUntil == nil {
            guard lane.kind == .start else { return true }
            // Only a flood of starts competes with the namespace's own workers.
            let isFlood = !lane.waiting.isEmpty || window.isFallingBehind
            let byteCountMax = isFlood ? window.floodByteCount : AdmissionWindow.loneStartByteCount
            if lane.flyingByteCount < byteCountMax, !(isFlood && window.isBurstFull) { return true }
        }
        return tenant.flyingByteCount < window.byteCount
    }

    @inline(__always)
    private func run(in lane: Tenant.Lane, of tenant: Tenant, _ handler: () -> Void) {
        current = (tenant, lane)
        handler()
        current = nil
    }

    /// Refuses the newest calls of the namespace that has the most waiting. False: the new call is the one that has to go.
    private func makeRoom(forByteCount byteCount: Int, _ kind: LoadKind, of tenant: Tenant) -> Bool {
        while waitingByteCount + byteCount > waitingByteCountMax {
            let loudest = line.reduce(tenant) { $1.waitingByteCount > $0.waitingByteCount ? $1 : $0 }
            let lane = loudest.starts.waiting.isEmpty ? loudest.requests : loudest.starts
            if loudest === tenant, kind == .start || kind == lane.kind { return false }
            guard let newest = lane.waiting.popLast() else { return false }
            didRemove(newest, of: loudest)
            refuse(newest.call, of: loudest, sheds: lane.kind == .start)
        }
        return true
    }

    private func didRemove(_ waiting: Tenant.WaitingCall, of tenant: Tenant) {
        waitingByteCount -= waiting.byteCount
        tenant.waitingByteCount -= waiting.byteCount
        tenant.counts.waitingCount -= 1
        tenant.counts.waitedTime &+= clock.now - waiting.arrival
    }

    // MARK: - Refusing

    private func isShedding(_ tenant: Tenant) -> Bool {
        tenant.starts.waiting.count >= Self.sheddingStartCountMax && clock.now < tenant.shedsUntil
    }

    /// Returns the tenant of this name if `wait` would refuse its next start. Reads the name only while calls wait.
    @inline(__always)
    func sheddingTenant(named name: @autoclosure () -> UnsafeRawBufferPointer?) -> Tenant? {
        guard !line.isEmpty, let name = name() else { return nil }
        return line.first { isShedding($0) && $0.name.utf8.elementsEqual(name) }
    }

    func refuse(_ call: any ServiceCall, of tenant: Tenant, sheds: Bool) {
        tenant.counts.overloadCount += 1
        if sheds { tenant.shedsUntil = clock.now + .milliseconds(Self.sheddingMilliseconds) }
        guard let call = call as AnyObject as? UnaryCall else {
            return call.fail(tenant.overload.status, details: .overloaded)
        }
        call.fail(prepared: tenant.overload)
    }

    // MARK: - The turn

    /// Lets waiting calls proceed, and ends those that have waited too long. Returns true if it needs another turn at once.
    /// - Parameter logMilliseconds: the time of the newest entry.
    package func advance(now: Nanoseconds, logMilliseconds: Int64, _ intake: @autoclosure () -> Intake) -> Bool {
        if let end = sharedUntil, now >= end { sharedUntil = nil }
        guard !line.isEmpty else { return false }
        window.probeIfDue(logMilliseconds: logMilliseconds)
        let intake = intake()
        var hasMore = false
        for tenant in line {
            var count = 0
            while count < Self.releasedCountPerTurnMax, releaseCall(of: tenant, intake, now: now) { count += 1 }
            if count == Self.releasedCountPerTurnMax { hasMore = true }
            tenant.isInLine = tenant.waitingByteCount > 0
        }
        line.removeAll { !$0.isInLine }
        return hasMore
    }

    /// False: all calls of the tenant continue to wait.
    private func releaseCall(of tenant: Tenant, _ intake: Intake, now: Nanoseconds) -> Bool {
        for lane in tenant.lanes {
            guard let first = lane.waiting.first else { continue }
            let isDue = intake == .broken || hasRoom(in: lane, of: tenant) && (intake == .open || lane.kind != .start)
            guard isDue || now >= first.expiry || first.call.isCancelled else { continue }
            didRemove(lane.waiting.removeFirst(), of: tenant)
            if first.call.isCancelled { return true }
            if isDue || !lane.kind.isRefusable {
                run(in: lane, of: tenant, first.proceed)
            } else {
                // A caller with a short timeout proves no overload.
                let wasPatient = now >= first.arrival + .milliseconds(Self.sheddingMilliseconds)
                refuse(first.call, of: tenant, sheds: lane.kind == .start && wasPatient)
            }
            return true
        }
        return false
    }

    package func close() {
        for tenant in line {
            for lane in tenant.lanes {
                while let waiting = lane.waiting.popFirst() {
                    didRemove(waiting, of: tenant)
                    waiting.call.fail(CommandError.shuttingDown)
                }
            }
        }
    }

    // MARK: - Work in flight

    /// Charges a command or a read to the call whose handler runs. Nil: the work is the node's own.
    package func begin(byteCount: Int) -> Ticket? {
        guard let (tenant, lane) = current else { return nil }
        let byteCount = byteCount + AdmissionWindow.workOverheadByteCount
        tenant.flyingByteCount += byteCount
        lane.flyingByteCount += byteCount
        if lane.kind == .start { window.noteStart(byteCount: byteCount) }
        noteUse(by: tenant.name)
        return Ticket(tenant: tenant, lane: lane, byteCount: byteCount)
    }

    /// - Parameter time: from when to when the work was in flight; nil if it has failed.
    package func end(_ ticket: Ticket, isCommand: Bool, time: (start: Nanoseconds, end: Nanoseconds)?) {
        ticket.tenant.flyingByteCount -= ticket.byteCount
        ticket.lane.flyingByteCount -= ticket.byteCount
        guard let time else { return }
        window.record(
            from: time.start, to: time.end, isCommand: isCommand,
            isLight: ticket.tenant.flyingByteCount < AdmissionWindow.windowByteCountMin, isWanted: !line.isEmpty)
    }

    /// Charges what a handler does after its read to the same call.
    package func resume(_ ticket: Ticket, _ handler: () -> Void) { run(in: ticket.lane, of: ticket.tenant, handler) }

    /// The log tells each node about the namespaces whose callers use other nodes.
    package func noteActivity(of namespace: String) {
        window.noteEntry()
        noteUse(by: namespace)
    }

    private func noteUse(by namespace: String) {
        guard activeName?.isExactly(namespace) != true else { return }
        if activeName != nil { sharedUntil = clock.now + .milliseconds(Self.sharingMilliseconds) }
        activeName = namespace
    }

    /// A worker has taken a task that had to wait for it.
    package func noteBacklog() { window.noteBacklog() }

    package func noteOpenRuns(count: Int) { window.runCount = count }

    package func collect(into exposition: inout Exposition) {
        exposition.gauge(
            "raftoral_admission_window_bytes", "The work that each namespace may have in flight.", window.byteCount)
        exposition.gauge(
            "raftoral_admission_target_seconds", "The time of commands above which the window shrinks.",
            Double(window.targetTime) / 1e9)
        exposition.gauge("raftoral_admission_shared", "1: several namespaces are active.", sharedUntil != nil)
        tenants.collect(into: &exposition)
    }
}
