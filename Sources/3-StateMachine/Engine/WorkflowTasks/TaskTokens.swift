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
