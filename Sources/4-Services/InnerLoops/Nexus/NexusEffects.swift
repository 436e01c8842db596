import RaftoralEngine

extension [ExecutionEffect] {
    /// Whether an operation or a callback may have become due. The dispatcher asks this of the effects of every entry.
    package var concernNexus: Bool {
        contains { effect in
            switch effect {
            case .nexusChanged, .ownershipChanged: true
            default: false
            }
        }
    }
}
