import RaftoralEngineMessages

// Level 11: a fix takes effect at once.
extension Rules {
    /// A failed workflow task of a function waits until the leader has a reason to try it again, and a worker can give a task back.
    /// Before: the task was queued at once, so workers left it to time out.
    package var pacesStalls: Bool { isLevel11 }

    /// The outcomes of all that a function has open can wait for the end of its workflow task. Before: 100 events failed the task.
    var buffersFanOuts: Bool { isLevel11 }

    /// A job may answer only the paused steps of one cause. Before: a node would drop that cause, and answer all.
    package var answersByCause: Bool { isLevel11 }

    /// The remedy is the end of a stall's message. Before: a run kept only the start.
    var troubleByteCountMax: Int { isLevel11 ? Trouble.messageByteCountMax : Trouble.messageStartByteCount }

    /// A heartbeat can say what its worker waits for. Before: that was stored as its details.
    package var takesWorkerWaits: Bool { isLevel11 }
}
