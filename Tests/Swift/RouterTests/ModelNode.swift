import RaftoralBase
import RaftoralRouter
import RaftoralTransport

/// An `Admission` in front of a log in virtual time. Each turn commits all that is in flight.
final class ModelNode {
    final class Call: ServiceCall {
        var onCancel: (() -> Void)?
        var isCancelled = false
        var deadline: Nanoseconds?
        let trace: TraceContext? = nil
        var hasRun = false
        private(set) var failure: GRPCCode?

        func respond(_ bytes: [UInt8]) {}

        func fail(_ status: GRPCStatus) {
            invariant(failure == nil && !hasRun, "a call runs or fails, once")
            failure = status.code
        }
    }

    final class Time: RaftoralBase.Clock {
        var now = Nanoseconds.seconds(1)
        let wallMilliseconds: Int64 = 0

        func schedule(after _: Nanoseconds, _: @escaping () -> Void) -> any ScheduledTimer {
            invariantBroken("admission needs no timer")
        }
    }

    let clock = Time()
    let admission: Admission
    var writeTime: Nanoseconds = 200_000
    /// A command takes this time, and as much again for each 8 KiB.
    var commandTime: Nanoseconds = 50_000
    private(set) var doneCounts: [String: Int] = [:]
    private var flying: [(ticket: Admission.Ticket, byteCount: Int, done: () -> Void)] = []

    init(limits: Limits = Limits()) { admission = Admission(clock: clock, limits: limits) }

    @discardableResult
    func call(
        _ kind: LoadKind, of name: String, byteCount: Int = 0, _ call: Call = Call(), done: @escaping () -> Void = {}
    ) -> Call {
        let handler = { [unowned self] in
            guard !call.hasRun, let ticket = admission.begin(byteCount: byteCount) else {
                invariantBroken("a call is charged once")
            }
            call.hasRun = true
            flying.append((ticket, byteCount, done))
        }
        if !admission.pass(kind, of: name, handler) {
            admission.wait(call, kind, of: name, byteCount: byteCount, proceed: handler)
        }
        return call
    }

    /// Keeps so many calls open.
    func flood(_ count: Int, _ kind: LoadKind, of name: String, byteCount: Int = 0) {
        for _ in 0..<count {
            call(kind, of: name, byteCount: byteCount) { [unowned self] in
                doneCounts[name, default: 0] += 1
                flood(1, kind, of: name, byteCount: byteCount)
            }
        }
    }

    /// Returns the time that the turns have taken. `doneCounts` covers only them.
    @discardableResult
    func turn(count: Int = 1, _ intake: Admission.Intake = .open) -> Nanoseconds {
        let beginning = clock.now
        doneCounts = [:]
        for _ in 0..<count {
            let (batch, start) = (flying, clock.now)
            flying = []
            clock.now += batch.reduce(writeTime) { $0 + commandTime * UInt64(1 + $1.byteCount / 8_192) }
            for work in batch { admission.end(work.ticket, isCommand: true, time: (start, clock.now)) }
            stall(milliseconds: 0, intake)
            for work in batch { work.done() }
        }
        return clock.now - beginning
    }

    /// Time passes, and nothing is committed.
    func stall(milliseconds: UInt64, _ intake: Admission.Intake = .open) {
        clock.now += .milliseconds(milliseconds)
        while admission.advance(now: clock.now, logMilliseconds: Int64(clock.now / 1_000_000), intake) {}
    }
}
