extension Drill {
    static let ofRuns: [Drill] = []
}
