import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralRouter

/// Makes the rates of task queues hold for all shards together: the calls between `RateTurns` and `TurnLedger`.
final class RateSharing {
    private weak var dispatcher: TaskDispatcher?
    private weak var router: Router?
    private var ledger = TurnLedger()

    init(_ dispatcher: TaskDispatcher, _ router: Router) {
        (self.dispatcher, self.router) = (dispatcher, router)
        router.serve { [self, clock = dispatcher.node.clock] (call, request: ReserveTurnsRequest) in
            let delays = request.wishes.compactMap { ledger.reserve($0, now: clock.now) }
            guard delays.count == request.wishes.count else {
                return call.fail(
                    .resourceExhausted, "more than \(KeyRates.countMax) fairness keys wait for their rates")
            }
            call.respond(ReserveTurnsResponse(delayNanoseconds: delays))
        }
    }

    func ask(for queue: TaskQueue, _ turns: RateTurns) {
        guard let dispatcher, let wishes = turns.wishes(of: queue.key, now: dispatcher.now) else { return }
        let (request, clock) = (
            ReserveTurnsRequest(namespaceNumber: queue.key.namespace, wishes: wishes), dispatcher.node.clock
        )
        router?.callGroup(.namespaceNumber(queue.key.namespace), request, timeout: .seconds(1), keepsTime: false) {
            [weak dispatcher] result in
            let delays = try? result.get().delayNanoseconds
            // The home answers itself at once, while it is still matching.
            _ = clock.schedule(after: 0) {
                turns.take(delays?.count == wishes.count ? delays : nil, now: clock.now)
                queue.rates.whole.fraction = turns.aloneUntil == nil ? 1 : queue.range.fraction
                for version in dispatcher?.sharers(of: queue.key).ordered(by: { $0.servedAt < $1.servedAt }) ?? [] {
                    dispatcher?.match(version)
                }
            }
        }
    }
}

extension TaskQueue {
    /// When the shard's turn of a rate begins: that of the lane's key, or else that of the queue.
    func turn(of lane: TaskLane?, now: Nanoseconds) -> Nanoseconds {
        guard !range.isWhole, var rate = lane == nil ? rates.whole.perSecond : settings?.tasksPerSecondPerKey, rate > 0
        else { return 0 }
        if let lane {
            guard let first = lane.entries.first else { return 0 }
            rate *= weight(of: first.stored.priority)
        }
        let turns = rates.turns ?? RateTurns()
        rates.turns = turns
        return turns.start(
            of: lane?.key, perSecond: rate, taskCount: lane?.taskCount ?? taskCount,
            rank: Double(range.first) / 0x1p64 / range.fraction, now: now)
    }
}
