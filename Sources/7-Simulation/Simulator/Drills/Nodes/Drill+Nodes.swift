extension Drill {
    static let ofNodes: [Drill] = []
}
