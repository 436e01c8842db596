import RaftoralBase

/// An object store that keeps its promises, and is as unreliable as they allow. Each request takes effect at one moment.
package final class SimulatedBucket {
    /// Of 1,000 requests, how many meet each mishap while `isRough` holds.
    struct Mishaps {
        /// The request fails without an effect.
        var failedPerMille = 0
        /// The request takes effect, and its answer is lost.
        var unansweredPerMille = 0
        /// The request or its answer takes up to 15 s. So a write may land after its sender has given up or died.
        var delayedPerMille = 0
    }

    struct Request {
        enum Kind { case create, get, list, delete }

        let kind: Kind
        let host: String
        let name: String
    }

    private static let timeout = Nanoseconds.seconds(4)

    private(set) var objects: [String: [UInt8]]
    /// The time of one way.
    var latency: ClosedRange<UInt64> = 1_000_000...10_000_000
    var mishaps = Mishaps()
    var isRough: () -> Bool = { false }
    var isReachable: (_ host: String) -> Bool = { _ in true }
    /// Chooses requests that fail at once.
    var refuses: (Request) -> Bool = { _ in false }
    /// Chooses creations that wait, without a timeout, until `release`.
    var holds: (_ host: String, _ name: String) -> Bool = { _, _ in false }
    var didCreate: (_ name: String, _ content: [UInt8]) -> Void = { _, _ in }
    var didDelete: (_ name: String) -> Void = { _ in }
    private(set) var hasLostObjects = false
    private(set) var held: [() -> Void] = []
    private let world: SimulatedWorld
    private var random: SeededRandom

    init(_ world: SimulatedWorld, objects: [String: [UInt8]] = [:]) {
        (self.world, self.objects, random) = (world, objects, world.random("bucket"))
    }

    func release() {
        let requests = held
        (held, holds) = ([], { _, _ in false })
        for request in requests { request() }
    }

    /// Breaks the store's promise. Nobody hears of it.
    func lose(_ name: String) {
        objects[name] = nil
        hasLostObjects = true
    }

    package func names(under prefix: String) -> [String] { objects.keys.filter { $0.hasPrefix(prefix) }.sorted() }

    private func meets(_ perMille: Int) -> Bool { isRough() && random.chance(perMille: perMille) }

    private func travelTime() -> Nanoseconds {
        meets(mishaps.delayedPerMille / 2) ? .milliseconds(random.drawLogarithmic(100...15_000)) : random.draw(latency)
    }

    /// `answer` gets nil for a failure.
    private func send<Value>(from host: String, _ effect: @escaping () -> Value, answer: @escaping (Value?) -> Void) {
        let (there, back) = (travelTime(), travelTime())
        let arrives = isReachable(host) && !meets(mishaps.failedPerMille)
        let isAnswered = arrives && !meets(mishaps.unansweredPerMille) && there + back < Self.timeout
        if !isAnswered {
            // A connection may break before the request on it has been carried out.
            world.schedule(after: min(random.draw(0...there + back), Self.timeout)) { answer(nil) }
        }
        guard arrives else { return }
        world.schedule(after: there) { [unowned self] in
            let value = effect()
            world.trace(UInt64(objects.count), "bucket")
            if isAnswered { world.schedule(after: back) { answer(value) } }
        }
    }

    /// The bucket as one life of a machine sees it.
    final class Client: ObjectStore {
        let location = "bucket"
        private let bucket: SimulatedBucket
        private let loop: SimulatedLoop
        private var failures: [Int: () -> Void] = [:]
        private var requestCount = 0

        init(_ bucket: SimulatedBucket, on loop: SimulatedLoop) { (self.bucket, self.loop) = (bucket, loop) }

        /// Fails the open calls of a machine that crashes, so that their tasks end. The requests continue on their way.
        func abandon() { for number in failures.keys.sorted() { failures.removeValue(forKey: number)?() } }

        func create(_ name: String, _ content: [UInt8], completion: @escaping Completion<Bool>) {
            invariant(
                name.dropLast(name.hasSuffix(".jsonl") ? 6 : 0).allSatisfy {
                    $0.isLetter || $0.isNumber || "-/".contains($0)
                }, "real stores take the name")
            request(.create, name, isHeld: bucket.holds(loop.host, name), completion) { [bucket] in
                guard bucket.objects[name] == nil else { return false }
                bucket.objects[name] = content
                bucket.didCreate(name, content)
                return true
            }
        }

        func get(_ name: String, byteCountMax: Int, completion: @escaping Completion<[UInt8]?>) {
            request(.get, name, completion) { [bucket] in bucket.objects[name] }
        }

        func list(_ prefix: String, after: String, countMax: Int, completion: @escaping Completion<[String]>) {
            request(.list, prefix, completion) { [bucket] in
                Array(bucket.names(under: prefix).drop { $0 <= after }.prefix(countMax))
            }
        }

        func delete(_ name: String, completion: @escaping Completion<Void>) {
            request(.delete, name, completion) { [bucket] in
                if bucket.objects.removeValue(forKey: name) != nil { bucket.didDelete(name) }
            }
        }

        private func request<Value>(
            _ kind: Request.Kind, _ name: String, isHeld: Bool = false, _ completion: @escaping Completion<Value>,
            _ effect: @escaping () -> Value
        ) {
            let fail = { completion(.failure(ObjectStoreError(.unavailable, "no answer for \(name)"))) }
            guard loop.isAlive, !bucket.refuses(Request(kind: kind, host: loop.host, name: name)) else {
                return loop.deliver(fail)
            }
            requestCount += 1
            let number = requestCount
            failures[number] = fail
            let answer: (Value?) -> Void = { [self] value in
                loop.deliver { [self] in
                    guard failures.removeValue(forKey: number) != nil else { return }
                    if let value { completion(.success(value)) } else { fail() }
                }
            }
            let send = { [self] in bucket.send(from: loop.host, effect, answer: answer) }
            if isHeld { bucket.held.append(send) } else { send() }
        }
    }
}
