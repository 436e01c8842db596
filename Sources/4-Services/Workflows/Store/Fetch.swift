import RaftoralBase
import RaftoralEngine
import RaftoralStorage

/// One read of runs for the cache.
struct Fetch: Sendable {
    var needs = Needs()
    /// Also the runs that are due until then, from this deadline on.
    var due: (first: ExecutionMachine.Deadline, milliseconds: Int64, countMax: Int)?
    let group: GroupID
    let limits: WorkflowLimits
    /// Which part of a divided fetch this is. The parts share the due runs and the memory.
    var part = (number: 0, count: 1)

    /// Sendable, because its runs pass from the thread that has made them to the loop, and only one has them at a time.
    struct Result: @unchecked Sendable {
        var runs: [Execution] = []
        /// A name is missing if the fetch had grown too large before it.
        var answers: [(name: RunName, run: LogIndex?)] = []
        /// Of the answered workflow ids that have one.
        var marks: [RunName: IDMark] = [:]
        var histories: [(run: LogIndex, events: [EventLog.Piece])] = []
        /// Why runs cannot be read although their pages are sound.
        var failures: [RunName: String] = [:]
        /// The first one whose run was not read.
        var nextDeadline: ExecutionMachine.Deadline?

        mutating func add(_ other: Result) {
            runs += other.runs
            answers += other.answers
            marks.merge(other.marks, uniquingKeysWith: max)
            histories += other.histories
            failures.merge(other.failures) { first, _ in first }
            if let next = other.nextDeadline { nextDeadline = min(next, nextDeadline ?? next) }
        }

        func give(to engine: ExecutionMachine) {
            engine.take(fetched: runs, answers: answers, marks: marks)
            for (run, events) in histories { engine.take(fetched: events, of: run) }
        }
    }

    /// Returns up to `countMax` parts, which can be read at the same time, and which need not see the same batch of the store.
    func divided(into countMax: Int) -> [Fetch] {
        let count = due == nil ? min(countMax, needs.names.count) : countMax
        guard count > 1 else { return [self] }
        var parts = (0..<count).map { Fetch(due: due, group: group, limits: limits, part: ($0, count)) }
        parts[0].needs.histories = needs.histories
        var seen: Set<RunName> = []
        // The most urgent names come first, in each part too.
        for name in needs.names where seen.insert(name).inserted {
            parts[(seen.count - 1) % count].needs.names.append(name)
        }
        return parts
    }

    /// Parts may see different deadlines, so the run alone decides which part reads it. The factor spreads evenly spaced indexes.
    private func isInPart(_ run: LogIndex) -> Bool {
        Int((run.rawValue &* 0x9E37_79B9_7F4A_7C15) >> 40) % part.count == part.number
    }

    func perform(in database: StateDatabase) throws(StorageError) -> Result {
        let reader = RunReader(database, group: group)
        var (result, read): (Result, Set<LogIndex>) = (Result(), [])
        var leftByteCount = max(limits.cacheByteCountMax / 16 / part.count, 1)
        /// False: it cannot be read.
        func attempt(_ name: RunName, _ body: () throws -> Void) throws(StorageError) -> Bool {
            do { try body() } catch let error as StorageError { throw error } catch {
                result.failures[name] = "\(error)"
            }
            return result.failures[name] == nil
        }
        func add(_ index: LogIndex, as name: RunName) throws(StorageError) -> Bool {
            try attempt(name) {
                guard !read.contains(index),
                    let run = try reader.run(index, byteCountMax: limits.cachedHistoryByteCountMax)
                else { return }
                read.insert(index)
                result.runs.append(run)
                leftByteCount -= run.memoryByteCount
            }
        }
        for run in needs.histories where leftByteCount > 0 {
            _ = try attempt(.index(run)) {
                let events = try reader.events(of: run, from: 1, byteCountMax: .max)
                guard events.first?.firstID == 1 else {
                    throw ImpossibleContent("the history of run \(run) is not whole")
                }
                result.histories.append((run, events))
                leftByteCount -= events.reduce(0) { $0 + $1.bytes.count }
            }
        }
        for name in needs.names where leftByteCount > 0 {
            let index = try reader.index(of: name)
            if let index, try !add(index, as: name) { continue }
            result.answers.append((name, index))
            if let mark = try IDMarkRows.mark(for: name, in: database) { result.marks[name] = mark }
        }
        guard let due else { return result }
        // Entries that wait must not keep timers from firing.
        leftByteCount = max(leftByteCount, limits.cacheByteCountMax / 64 / part.count, 1)
        for (place, deadline) in try reader.deadlines(from: due.first, count: due.countMax + 1).enumerated() {
            guard deadline.milliseconds <= due.milliseconds, place < due.countMax, leftByteCount > 0 else {
                result.nextDeadline = deadline
                break
            }
            if isInPart(deadline.run) { _ = try add(deadline.run, as: .index(deadline.run)) }
        }
        return result
    }
}
