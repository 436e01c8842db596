extension Drill {
    static let ofSwift: [Drill] = []
}
