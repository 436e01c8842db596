import RaftoralBase

/// The state of a worker's poll on the leader. A poll is reserved for one task at a time, and gets at most one answer.
///
/// Callers and the clock cause only `expire` and `leave`, which race with hand-outs and are therefore legal in every state. Only the
/// code that holds the poll causes the other transitions, so an illegal one is a bug of this program and breaks an invariant.
package enum PollState: Equatable {
    /// The way in which a task reaches a poll.
    package enum Delivery {
        /// The task has waited in its queue.
        case backlog
        /// The entry that schedules the task also hands it out.
        case offer
        /// An earlier copy of the poll got the task, and that answer was lost.
        case reclaim
    }

    /// What a reserved poll does if it gets no task.
    package enum Fallback { case arriveAgain, requeue, answerEmpty }

    /// The poll has not been in its queue yet, and has no timer.
    case arrived
    case queued
    /// The poll is in no queue while its hand-out is proposed, or its task is loaded.
    case reserved(Delivery, Fallback)
    case ended

    var delivery: Delivery? { if case .reserved(let delivery, _) = self { delivery } else { nil } }

    mutating func enqueue() {
        invariant(self == .arrived, "a poll is admitted once")
        self = .queued
    }

    mutating func reserve(for delivery: Delivery) {
        switch (self, delivery) {
        case (.queued, _): self = .reserved(delivery, .requeue)
        case (.arrived, .reclaim): self = .reserved(delivery, .arriveAgain)
        case (.reserved(_, let fallback), .reclaim): self = .reserved(delivery, fallback)
        default: invariantBroken("only a queued poll gets a new task, and an ended poll gets none")
        }
    }

    /// The reservation has brought no task.
    mutating func release() -> Fallback {
        guard case .reserved(_, let fallback) = self else { invariantBroken("only a reserved poll is released") }
        switch fallback {
        case .arriveAgain: self = .arrived
        case .requeue: self = .queued
        case .answerEmpty: self = .ended
        }
        return fallback
    }

    mutating func answer() {
        invariant(self != .queued && self != .ended, "a poll is answered once, after it has left its queue")
        self = .ended
    }

    /// The poll's time is up, or its worker shuts down. Returns whether to remove it from its queue and answer it now.
    mutating func expire() -> Bool {
        if let delivery { self = .reserved(delivery, .answerEmpty) }
        return leave()
    }

    /// The caller or the queue has gone. Returns whether to remove the poll from its queue. A reserved poll stays with its holder,
    /// which has to return the task.
    mutating func leave() -> Bool {
        guard self == .queued else { return false }
        self = .ended
        return true
    }
}
