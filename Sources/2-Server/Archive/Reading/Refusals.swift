import RaftoralBase

extension ArchiveError {
    static func tooEarly(_ target: ReplayTarget, before oldest: ArchivePoint, _ predecessor: String?) -> Self {
        let reason =
            predecessor.map { "is before this cluster took over: try --cluster \($0)" }
            ?? "is pruned, or before the archive began"
        return .refused("\(target) \(reason). The oldest state that can be restored is \(oldest)")
    }

    static func inGap(_ target: ReplayTarget, _ gap: ObjectHeader) -> Self {
        .refused(
            "\(target) is in a gap of the archive. The nearest states that can be restored are \(gap.beforeGap) and \(gap.end)"
        )
    }

    static func tooLate(_ target: ReplayTarget, after newest: ArchivePoint) -> Self {
        .refused("\(target) is after the end of the archive. The newest state that can be restored is \(newest)")
    }
}

extension ArchiveChain {
    func describe(log name: LogIndex) -> String { codec.describe(names.log(name)) }
    func describe(_ image: ImageName) -> String { codec.describe(names.manifest(of: image)) }

    /// The chain ends before an object that it needs. Only its first object may still come.
    func lack(of name: LogIndex) -> ArchiveError {
        guard name == 1 else { return .missing(object: describe(log: name)) }
        let owner = (group == .firstWorkflows ? "" : "group \(group) of ") + "cluster \(clusterID)"
        let text = "\(store.location) has no log of \(owner). Check the id, or wait for its first image"
        return .store(ObjectStoreError(.unavailable, text))
    }

    var lackOfImage: ArchiveError {
        .missing(object: "the image in \(codec.describe(names.imageFolder)) with which the log begins")
    }
}
