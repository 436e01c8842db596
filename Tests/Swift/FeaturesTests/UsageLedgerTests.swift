import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralFeatures

/// Shards that take and lend slots at random, with lost answers, late reports and new leaders of the home.
final class UsageLedgerTests: XCTestCase {
    private final class Shard {
        var usage = ShardUsage()
        var answer: ShardGrant?
        /// The keys of the runs.
        var (running, waiting): ([UInt64], [UInt64]) = ([], [])

        func hasRoom(_ key: UInt64) -> Bool {
            let count = (running + usage.handovers.map(\.key)).count { key == 0 || $0 == key }
            return count < usage.ceilings.first { $0.key == key }?.count ?? 0
        }

        func report(_ limit: SharedLimit) -> ShardUsage {
            let keys: [UInt64] = [1, 2, 3]
            let counts = keys.map { key in UInt64(running.count { $0 == key }) }
            let wants = waiting.map { SlotWant(key: $0, count: 1, priority: 3) }
            usage.limits = [
                .init(limit: limit.id, count: Int64(running.count), keys: keys, keyCounts: counts, wants: wants)
            ]
            return usage
        }

        func take(_ grant: ShardGrant) {
            usage.knownIndex = LogIndex(usage.knownIndex.rawValue + 1)
            guard grant.isAccepted else {
                (usage.ledger, usage.startedIndex, usage.sequence) = (grant.ledger, usage.knownIndex, 0)
                return
            }
            (usage.ceilings, usage.sequence) = (grant.ceilings, usage.sequence + 1)
            usage.handovers.removeAll(where: grant.endedHandovers.contains)
        }

        func lend(to other: Shard) {
            guard other !== self, let key = running.popLast() else { return }
            other.running.append(key)
            other.usage.knownIndex = LogIndex(other.usage.knownIndex.rawValue + 1)
            usage.handovers.append(
                .init(
                    type: SharedLimit.hash(of: "order"), key: key, receiverHash: other.usage.hashRange.first,
                    knownIndex: other.usage.knownIndex))
        }
    }

    func testNoOrderOfEventsExceedsALimitOrLeavesWorkWaiting() {
        for seed: UInt64 in 0..<40 { run(seed) }
    }

    func testNoKeyIsGrantedBeforeTheLastPageOfAnotherShard() {
        var settings = QueueSettings(kind: .admission, name: "order", config: .init())
        settings.keyLimit = .init(concurrentTasks: 1)
        let (limit, ledger) = (SharedLimit(settings), UsageLedger(id: 1))
        func grantedKeys(_ use: LimitUse, shard: Int, sequence: UInt64) -> [UInt64] {
            var usage = ShardUsage(ledger: 1, startedIndex: 1, hashRange: HashRange.parts(2)[shard])
            (usage.sequence, usage.limits) = (sequence, [use])
            return ledger.take(usage, limits: [limit], now: 0).grant.ceilings.map(\.key)
        }
        let asking = LimitUse(limit: limit.id, wants: [1, 2, 3].map { SlotWant(key: $0, count: 1, priority: 3) })
        let page = LimitUse(limit: limit.id, count: UsageLedger.partialCount, keys: [1], keyCounts: [1])
        _ = grantedKeys(page, shard: 0, sequence: 0)
        XCTAssertEqual(grantedKeys(asking, shard: 1, sequence: 0), [])
        _ = grantedKeys(LimitUse(limit: limit.id, count: 2, keys: [2], keyCounts: [1]), shard: 0, sequence: 1)
        XCTAssertEqual(grantedKeys(asking, shard: 1, sequence: 1), [3])
    }

    private func run(_ seed: UInt64) {
        var random = SeededRandom(seed: seed)
        func draw(_ count: Int) -> Int { Int(random.next() % UInt64(count)) }
        var settings = QueueSettings(kind: .admission, name: "order", config: .init())
        settings.config.queueConcurrencyLimit = .init(concurrencyLimit: .init(concurrentTasks: Int32(1 + draw(6))))
        if seed % 2 == 0 { settings.keyLimit = .init(concurrentTasks: Int32(1 + draw(2))) }
        let (limit, shards) = (SharedLimit(settings), [Shard(), Shard(), Shard()])
        for (shard, range) in zip(shards, HashRange.parts(3)) { shard.usage.hashRange = range }
        var (ledger, sent) = (UsageLedger(id: 1), [ShardUsage()])
        func send(_ usage: ShardUsage) -> ShardGrant { ledger.take(usage, limits: [limit], now: 0).grant }
        for step in 0..<20_000 {
            let (shard, isCalm) = (shards[draw(3)], step > 3_000)
            if isCalm, shards.allSatisfy(\.waiting.isEmpty) { return }
            switch draw(isCalm ? 80 : 100) {
            case ..<45:
                if let grant = shard.answer.take() {
                    shard.take(grant)
                } else {
                    sent.append(shard.report(limit))
                    shard.answer = send(shard.usage)
                }
            case ..<72:
                let place = shard.waiting.firstIndex {
                    shard.hasRoom(0) && (limit.countPerKey == nil || shard.hasRoom($0))
                }
                if let place { shard.running.append(shard.waiting.remove(at: place)) }
            case ..<80: _ = shard.running.popLast()
            case ..<88: if shard.waiting.count < 4 { shard.waiting.append(UInt64(1 + draw(3))) }
            case ..<94: shard.lend(to: shards[draw(3)])
            case ..<98: _ = send(sent[max(0, sent.count - 1 - draw(30))])
            case 98: (shard.answer, shard.usage.ledger) = (nil, 0)
            default: ledger = UsageLedger(id: ledger.id + 1)
            }
            let all = shards.flatMap(\.running)
            let most = all.map { key in all.count { $0 == key } }.max() ?? 0
            guard all.count <= limit.count ?? 0, most <= limit.countPerKey ?? .max else {
                return XCTFail("seed \(seed), step \(step): \(all) run")
            }
        }
        XCTFail("seed \(seed): \(shards.map(\.waiting)) still wait")
    }
}
