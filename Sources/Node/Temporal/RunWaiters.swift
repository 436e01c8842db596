import RaftoralBase
import RaftoralEngine

/// Callers that wait for something to happen in a run: for more of its history, or for what becomes of an update. On every node:
/// each hears of all changes.
struct RunWaiters {
    /// What no state tells, because nothing is left of it.
    struct Rejection {
        let updateID: String
        /// Nil: it has broken its workflow task.
        let failure: [UInt8]?
    }

    /// Answers when there is something to answer; false: it still waits.
    typealias Answer = (Rejection?) -> Bool

    private var byRun: [LogIndex: [UInt64: Answer]] = [:]
    private var lastKey: UInt64 = 0
    private(set) var count = 0

    mutating func add(_ run: LogIndex, _ answer: @escaping Answer) -> UInt64 {
        lastKey += 1
        byRun[run, default: [:]][lastKey] = answer
        count += 1
        return lastKey
    }

    mutating func remove(_ key: UInt64, _ run: LogIndex) {
        guard byRun[run]?.removeValue(forKey: key) != nil else { return }
        count -= 1
        if byRun[run]?.isEmpty == true { byRun[run] = nil }
    }

    mutating func handle(_ effects: [ExecutionEffect]) {
        guard count > 0 else { return }
        for effect in effects {
            switch effect {
            case .updateRejected(let run, let updateID, let failure):
                recheck(run, Rejection(updateID: updateID, failure: failure))
            case .updateAborted(let run, let updateID): recheck(run, Rejection(updateID: updateID, failure: nil))
            case .changed(let run), .closed(let run), .forgotten(let run): recheck(run)
            default: continue
            }
        }
    }

    /// After a snapshot: anything may have happened.
    mutating func recheckAll() { for run in byRun.keys.ordered() { recheck(run) } }

    private mutating func recheck(_ run: LogIndex, _ rejection: Rejection? = nil) {
        for (key, answer) in (byRun[run] ?? [:]).ordered(by: { $0.key < $1.key }) where answer(rejection) {
            remove(key, run)
        }
    }
}
