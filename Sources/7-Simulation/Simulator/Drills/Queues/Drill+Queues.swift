extension Drill {
    static let ofQueues: [Drill] = []
}
