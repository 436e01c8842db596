extension Drill {
    static let ofActivities: [Drill] = []
}
