extension Drill {
    static let ofOperators: [Drill] = []
}
