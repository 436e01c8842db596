import RaftoralBase
import RaftoralRemoteRuntime

/// The machine of a Swift worker. A supervisor starts its process again when that has ended.
package final class RemoteOwner {
    package enum Trouble: String, CaseIterable {
        /// The process finishes its steps, and hands its runs on.
        case stopped
        case killed
        /// As `killed`, and nobody closes its connections.
        case unplugged
        /// As by SIGSTOP.
        case frozen
        /// Likewise, and its time of day jumps by hours meanwhile.
        case frozenAndMisled
        /// Only the clock that counts a suspend goes on.
        case suspended
        /// No clock goes on, as in some virtual machines. Its lease is then worthless, and only the epochs protect its runs.
        case suspendedUnawares
        case cutOff
        /// Its requests arrive, and no response does.
        case deaf
    }

    /// One process.
    final class Life {
        let loop: SimulatedLoop
        let runtime: RemoteRuntime
        /// A fault has hit it.
        fileprivate(set) var isHurt = false
        /// It has missed time, so it may act after its lease.
        fileprivate(set) var isUnaware = false
        fileprivate(set) var hasTrapped = false
        /// All that its sessions have had.
        fileprivate(set) var ownerIDs: Set<NodeID> = []
        fileprivate var isStopping = false

        fileprivate init(_ loop: SimulatedLoop, _ runtime: RemoteRuntime) {
            self.loop = loop
            self.runtime = runtime
        }
    }

    let host: String
    let namespace: String
    let log: EventLog
    /// Nil while no process runs.
    private(set) var life: Life?
    private(set) var lives: [Life] = []
    private var isRetired = false
    private unowned let fleet: RemoteOwners
    private var random: SeededRandom

    init(_ host: String, in namespace: String, _ fleet: RemoteOwners) {
        self.host = host
        self.namespace = namespace
        self.fleet = fleet
        log = EventLog(world: fleet.cluster.world)
        random = fleet.cluster.world.random("owner \(host)")
    }

    private var world: SimulatedWorld { fleet.cluster.world }
    private var network: SimulatedNetwork { fleet.cluster.network }

    func start() {
        guard life == nil, !isRetired else { return }
        log.record("starts with build \(fleet.build)")
        fleet.count(.started)
        let drift = Int64(fleet.cluster.profile.driftPartsPerMillionMax)
        let loop = SimulatedLoop(
            world: world, host: host, driftPartsPerMillion: Int64.random(in: -drift...drift, using: &random),
            wallOffsetMilliseconds: world.skippedMilliseconds)
        loop.promptTurnsPerMille = fleet.cluster.profile.promptTurnsPerMille
        loop.keepsAbandonedTimers = true
        let environment = loop.environment(
            network: network.interface(of: loop), disk: MachineDisk(.init(), liesAboutSync: false),
            randomSeed: random.next())
        network.hostUp(host)
        let life = Life(loop, fleet.makeRuntime(for: self, environment))
        self.life = life
        lives.append(life)
        loop.onTurn = { [unowned life] in life.ownerIDs.formUnion(life.runtime.ownerIDs) }
        loop.deliver { life.runtime.start() }
    }

    /// - Parameter duration: how long the process is away, or the trouble lasts.
    func suffer(_ trouble: Trouble, for duration: Nanoseconds) {
        guard let life, life.loop.phase == .running, trouble != .stopped || !life.isStopping else { return }
        log.record("is \(trouble) for \(duration / 1_000_000) ms")
        world.trace(duration, "trouble of an owner")
        if trouble != .stopped { life.isHurt = true }
        switch trouble {
        case .stopped: stop(life, restartsAfter: duration)
        case .killed, .unplugged:
            fleet.count(.killed)
            end(life, silently: trouble == .unplugged, restartsAfter: duration)
        case .frozen, .frozenAndMisled:
            fleet.count(.frozen)
            life.loop.pause()
            if trouble == .frozenAndMisled {
                life.loop.wallOffsetMilliseconds += (random.pick([-5, 5]) ?? 0) * 3_600_000
            }
            world.schedule(after: duration, life.loop.resume)
        case .suspended, .suspendedUnawares:
            fleet.count(.suspended)
            if trouble == .suspendedUnawares { life.isUnaware = true }
            life.loop.suspend(
                for: duration, isNoticed: trouble == .suspended && !fleet.cluster.options.leasesMissSuspends)
            // Its network returns late, so at first nothing but its clock tells it that it has lost its runs.
            cutOff(for: duration + .seconds(1), bothWays: true)
        case .cutOff, .deaf:
            fleet.count(.cutOff)
            cutOff(for: duration, bothWays: trouble == .cutOff)
        }
    }

    private func cutOff(for duration: Nanoseconds, bothWays: Bool) {
        var directions = fleet.cluster.members.map { ($0.host, host) }
        if bothWays { directions += directions.map { ($1, $0) } }
        for (from, to) in directions { network.block(from, to) }
        world.schedule(after: duration) { [network] in for (from, to) in directions { network.unblock(from, to) } }
    }

    /// The process cannot end in the middle of its own turn, but nothing of that gets out any more.
    func trap() {
        guard let life, !life.hasTrapped else { return }
        life.hasTrapped = true
        log.record("traps")
        fleet.count(.trapped)
        network.hostDown(life.loop, silently: false)
        life.loop.pause()
        world.schedule(after: 0) { [unowned self] in
            end(life, silently: false, restartsAfter: .milliseconds(random.drawLogarithmic(10...2_000)))
        }
    }

    private func stop(_ life: Life, restartsAfter delay: Nanoseconds) {
        life.isStopping = true
        life.loop.deliver { [unowned self] in
            life.runtime.stop { [unowned self] in
                guard life.loop.isAlive else { return }
                fleet.count(.stopped)
                world.schedule(after: 0) { [unowned self] in end(life, silently: false, restartsAfter: delay) }
            }
        }
    }

    private func end(_ life: Life, silently: Bool, restartsAfter delay: Nanoseconds) {
        guard life === self.life else { return }
        log.record("ends")
        self.life = nil
        network.hostDown(life.loop, silently: silently)
        life.loop.crash(endWork: { for body in $0 { body() } }, lastRites: life.runtime.abandon)
        if !isRetired { world.schedule(after: delay) { [self] in start() } }
    }

    func retire() {
        isRetired = true
        if let life { end(life, silently: false, restartsAfter: 0) }
    }
}
