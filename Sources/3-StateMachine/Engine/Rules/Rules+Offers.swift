extension Rules {
    /// An offer may name a waiting task of any run. Before: each such task needed an entry of its own.
    var offersWaitingTasks: Bool { isLevel8 }
}
