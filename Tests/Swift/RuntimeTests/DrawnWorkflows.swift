import RaftoralBase

/// A piece of a workflow that a seed has drawn. Its number names its effects.
indirect enum Piece: Sendable {
    struct Step: Sendable {
        enum Undo: CaseIterable { case none, registered, bound }

        var number: Int
        var undo = Undo.none
        var actsFirst = false
        var hasTimeout = false
        var isSingleAttempt = false
        /// Its result does not survive JSON.
        var isLossy = false
    }

    case step(Step)
    case failure(Int)
    case sleep(milliseconds: Int)
    case time(Int)
    case actor
    case signal(Int)
    case sequence([Piece])
    case group([Piece])
    /// The winner has an effect of its own.
    case race(Int, [Piece])
    case saga(Piece)
    /// Each execution has the items in another order, as a `Dictionary` does.
    case loop([Step], isParallel: Bool, sleeps: Bool)
    /// For a signal, an update or a deadline. The handler of each has an effect of its own.
    case select(Int, milliseconds: Int)
    /// The code continues when the time is over.
    case timeout(milliseconds: Int, Piece)
    /// The step follows a failure or a cancellation of the piece.
    case cleanup(Piece, Int)

    static func handler(_ choice: Int, ofSelect number: Int) -> Step { Step(number: 2_000 + 3 * number + choice) }

    var parts: [Piece] {
        switch self {
        case .sequence(let parts), .group(let parts), .race(_, let parts): parts
        case .saga(let body), .timeout(_, let body), .cleanup(let body, _): [body]
        default: []
        }
    }

    func with(parts: [Piece]) -> Piece {
        switch self {
        case .sequence: .sequence(parts)
        case .group: .group(parts)
        case .race(let number, _): .race(number, parts)
        case .saga: .saga(parts[0])
        case .timeout(let milliseconds, _): .timeout(milliseconds: milliseconds, parts[0])
        case .cleanup(_, let number): .cleanup(parts[0], number)
        default: self
        }
    }

    var all: [Piece] { [self] + parts.flatMap(\.all) }
    var hasLoop: Bool { all.contains { if case .loop = $0 { true } else { false } } }
    var hasActor: Bool { all.contains { if case .actor = $0 { true } else { false } } }
    var isLossy: Bool { all.contains { if case .step(let step) = $0 { step.isLossy } else { false } } }

    /// Whether a task may end before it has made all its calls.
    var mayEndEarly: Bool {
        all.contains {
            switch $0 {
            case .race, .failure, .select, .timeout: true
            default: false
            }
        }
    }
}

struct PieceDrawer {
    var random: SeededRandom
    let isStrict: Bool
    private(set) var count = 0

    mutating func number(below end: Int) -> Int { Int(random.next() % UInt64(end)) }
    mutating func chance(_ oneIn: Int) -> Bool { number(below: oneIn) == 0 }

    mutating func workflow() -> Piece { .saga(.sequence(pieces(3, depth: 0))) }

    private mutating func next() -> Int {
        count += 1
        return count
    }

    private mutating func step() -> Piece.Step {
        .init(
            number: next(), undo: Piece.Step.Undo.allCases[number(below: 3)], actsFirst: chance(2),
            hasTimeout: chance(4),
            isSingleAttempt: chance(6))
    }

    private mutating func pieces(_ count: Int, depth: Int) -> [Piece] {
        (0..<count).map { _ in piece(depth: depth + 1) }
    }

    private mutating func piece(depth: Int) -> Piece {
        switch number(below: depth > 3 || count > 5 ? 9 : 19) {
        case 0: return .sleep(milliseconds: 1 + number(below: 80))
        case 1, 2: return .actor
        case 3: return chance(2) ? .failure(next()) : .time(next())
        case 4: return .signal(next())
        case 5...8:
            var step = step()
            step.isLossy = isStrict && chance(30)
            return .step(step)
        case 9...11: return .group((0..<2).map { _ in .sequence(pieces(2, depth: depth + 1)) })
        case 12...14:
            return .race(next(), (0..<2).map { _ in .sequence(pieces(1 + number(below: 2), depth: depth + 1)) })
        case 15 where isStrict: return .saga(.sequence(pieces(2, depth: depth)))
        case 15, 16: return .sequence(pieces(2, depth: depth))
        default:
            var items = [Piece.Step](repeating: step(), count: 3)
            for index in 1...2 { items[index].number = next() }
            return .loop(items, isParallel: chance(2), sleeps: chance(2))
        }
    }

    /// Adds up to `budget` selects, timeouts and cleanups.
    mutating func withWaits(_ piece: Piece, budget: inout Int) -> Piece {
        var parts = piece.parts
        for index in parts.indices.shuffled(using: &random) {
            parts[index] = withWaits(parts[index], budget: &budget)
            guard budget > 0, chance(3) else { continue }
            budget -= 1
            let time = 1 + number(below: 120)
            switch number(below: 3) {
            case 0: parts[index] = .sequence([.select(next(), milliseconds: time), parts[index]])
            case 1: parts[index] = .timeout(milliseconds: time, parts[index])
            default: parts[index] = .cleanup(parts[index], next())
            }
        }
        return piece.with(parts: parts)
    }

    /// Adds, removes, renames or swaps something.
    mutating func edited(_ piece: Piece) -> Piece {
        var parts = piece.parts
        guard !parts.isEmpty else {
            let choices: [Piece] = [
                .sequence([]), .step(step()), .sequence([.step(step()), piece]), .sequence([piece, .step(step())]),
            ]
            return choices[number(below: 4)]
        }
        let index = number(below: parts.count)
        if case .sequence = piece, chance(5) { return .sequence(parts.reversed()) }
        parts[index] = edited(parts[index])
        return piece.with(parts: parts)
    }
}

/// How a piece can end in an undisturbed run, whatever times its steps take. It knows nothing of the runtime.
struct Ending: Hashable {
    enum Status { case completed, failed, cancelled }

    var status = Status.completed
    var effects: Set<String> = []
    /// The effects that a failure of the saga adds.
    var undos: Set<String> = []

    private func joined(_ other: Ending, _ status: Status) -> Ending {
        Ending(status: status, effects: effects.union(other.effects), undos: undos.union(other.undos))
    }

    static func all(of piece: Piece) -> Set<Ending> {
        switch piece {
        case .step(let step):
            let undos: Set<String> = step.undo == .none ? [] : ["undo \(step.number)"]
            let done = Ending(effects: ["do \(step.number)"], undos: undos)
            // The cancellation may hide the result of a bound step, which is then undone even if its saga succeeds.
            return Set(
                [done, Ending(status: .cancelled)]
                    + (step.undo == .bound ? [done.joined(Ending(effects: undos), .cancelled)] : []))
        case .failure: return [Ending(status: .failed), Ending(status: .cancelled)]
        case .sleep, .time, .actor, .signal: return [Ending(), Ending(status: .cancelled)]
        case .sequence(let parts): return parts.reduce([Ending()]) { sequence($0, all(of: $1)) }
        case .group(let parts): return parts.reduce([Ending()]) { group($0, all(of: $1)) }
        case .loop(let items, _, _):
            return all(of: .group(items.map { .sequence([.step($0), .sleep(milliseconds: 1)]) }))
        case .race(let number, let parts):
            return Set(
                [0, 1].flatMap { winner in
                    let losers = all(of: parts[1 - winner])
                    let both = all(of: parts[winner]).flatMap { first in losers.map { first.joined($0, first.status) } }
                    return sequence(Set(both), all(of: .step(.init(number: 1_000 + 2 * number + winner))))
                })
        case .select(let number, _):
            // A task that has lost a race drops its answer to an update, also after the handler's step.
            let unanswered = Ending(status: .cancelled, effects: ["do \(Piece.handler(1, ofSelect: number).number)"])
            return Set((0..<3).flatMap { all(of: .step(Piece.handler($0, ofSelect: number))) } + [unanswered])
        case .timeout(_, let body):
            let endings = all(of: body)
            return endings.union(endings.filter { $0.status == .cancelled }.map { $0.joined(Ending(), .completed) })
        case .cleanup(let body, let number):
            let cleanup = Ending(effects: ["do \(number)"])
            return Set(all(of: body).map { $0.status == .completed ? $0 : $0.joined(cleanup, $0.status) })
        case .saga(let body):
            return Set(
                all(of: body).map {
                    $0.status == .completed ? $0 : Ending(status: $0.status, effects: $0.effects.union($0.undos))
                })
        }
    }

    private static func sequence(_ first: Set<Ending>, _ second: Set<Ending>) -> Set<Ending> {
        Set(first.flatMap { one in one.status == .completed ? second.map { one.joined($0, $0.status) } : [one] })
    }

    private static func group(_ first: Set<Ending>, _ second: Set<Ending>) -> Set<Ending> {
        Set(
            first.flatMap { one in
                second.flatMap { other in
                    let errors = [one.status, other.status].filter { $0 != .completed }
                    return (errors.isEmpty ? [.completed] : errors).map { one.joined(other, $0) }
                }
            })
    }
}
