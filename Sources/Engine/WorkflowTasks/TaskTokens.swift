import RaftoralBase
import RaftoralEngineMessages

// Task tokens. Log indexes alone do not name a task: a restored cluster uses those after its backup again, and so does any other
// cluster. So each task that is handed out gets a check, which its token repeats. Tasks from below level 7 have none.
extension Execution {
    /// Makes the check of a task that this entry hands out.
    func makeTokenCheck(_ change: borrowing Change) -> UInt64 {
        guard change.rules.checksTokens else { return 0 }
        var hash = StableHash(seed: change.entropy)
        hash.add(state.runID)
        return hash.mixed | 1
    }

    public func token(of task: PendingWorkflowTask) -> TaskToken {
        token(task.scheduledEventID, task.startedIndex, check: task.tokenCheck)
    }

    public func token(of activity: PendingActivity) -> TaskToken {
        token(activity.scheduledEventID, activity.startedIndex, check: activity.tokenCheck)
    }

    private func token(_ scheduledEventID: Int64, _ startedIndex: LogIndex, check: UInt64) -> TaskToken {
        TaskToken(
            run: id.index, scheduledEventID: scheduledEventID, startedIndex: startedIndex,
            workflowHash: check == 0 ? 0 : workflowHash, check: check)
    }
}

extension TaskToken {
    /// Compares the tokens without encoding them, which `==` does.
    func isSame(as other: TaskToken) -> Bool {
        scheduledEventID == other.scheduledEventID && startedIndex == other.startedIndex && check == other.check
            && workflowHash == other.workflowHash
    }
}

/// FNV-1a with 64 bits. The same on every node and in every release.
package struct StableHash {
    private(set) var value: UInt64

    package init(seed: UInt64 = 0xCBF2_9CE4_8422_2325) { value = seed }

    /// This hash finds a workflow once there are several groups. Tokens outlive upgrades, so they have it already.
    package static func workflow(_ workflowID: String, in namespace: String) -> UInt64 {
        var hash = StableHash()
        hash.add(namespace)
        hash.add(0)
        hash.add(workflowID)
        return hash.mixed
    }

    package mutating func add(_ number: UInt64) { value = (value ^ number) &* 0x0000_0100_0000_01B3 }

    package mutating func add(_ text: String) {
        var text = text
        text.withUTF8 { for byte in $0 { add(UInt64(byte)) } }
    }

    /// Every bit depends on all that was added.
    package var mixed: UInt64 {
        var random = SeededRandom(seed: value)
        return random.next()
    }
}
