import RaftoralBase
import RaftoralClusterViews
import RaftoralMessages
import RaftoralStorage
import RaftoralTransport

/// The runs of one namespace of a backup, shard by shard. It blocks, and has one file open at a time.
struct BackupPages {
    private struct Shard {
        let read: (ExportRunsRequest) throws -> ExportRunsResponse
        var pages: ExportPages
        var firstPage: ExportRunsResponse?
    }

    private let selection: FileSelection
    private let opener: BackupOpener
    private var files: ArraySlice<String>
    private var shard: Shard?
    /// Of the shards that were opened. They overlap if the backup was made during a split.
    private var ranges: [HashRange] = []

    init(_ selection: FileSelection, _ disk: any Disk, _ opener: @escaping BackupOpener) throws {
        (self.selection, self.opener, files) = (selection, opener, [])
        guard let manifest = try BackupManifest.load(from: selection.path, disk: disk) else {
            try open(selection.path)
            guard hasAllHashes else {
                throw GRPCStatus(
                    .failedPrecondition,
                    "it has only one shard of namespace '\(selection.namespace)': give the folder with all groups")
            }
            return
        }
        let claims = try MembershipState(decoding: manifest.directory).claims
        let likely = NamespaceMap(claims).shards(ofNamespace: selection.namespace).map(\.group)
        // While a split ends, the higher of two groups has the newer runs.
        let groups = manifest.parts.map(\.group).ordered { $0 > $1 }
        let hinted = groups.filter(likely.contains)
        files =
            (hinted + groups.filter { !hinted.contains($0) }).map {
                manifest.file(of: $0, in: selection.path, disk: disk)
            }[...]
        try openNext()
    }

    /// Returns nil at the end.
    mutating func next() throws -> ExportRunsResponse? {
        if shard?.pages.request == nil { try openNext() }
        guard let request = shard?.pages.request, let answer = try shard?.firstPage.take() ?? shard?.read(request),
            var page = shard?.pages.take(answer)
        else { return nil }
        page.runs.removeAll { isOfOtherFile($0.workflowID, hasObjects: answer.hasObjects) }
        page.omitted.removeAll { isOfOtherFile($0.workflowID, hasObjects: answer.hasObjects) }
        return page
    }

    private func isOfOtherFile(_ id: String, hasObjects: Bool) -> Bool {
        let name = selection.namespace.isEmpty ? defaultNamespace : selection.namespace
        let hash = StableHash.workflow(id, in: name, hasObjects: hasObjects)
        return ranges.firstIndex { $0.contains(hash) } != ranges.count - 1
    }

    private var hasAllHashes: Bool {
        ([0] + ranges.compactMap(\.next)).allSatisfy { hash in ranges.contains { $0.contains(hash) } }
    }

    private mutating func openNext() throws {
        shard = nil
        guard !hasAllHashes else { return }
        while let file = files.popFirst() {
            do { return try open(file) } catch {
                guard (error as? GRPCStatus)?.code == .notFound else { throw error }
            }
        }
        throw GRPCStatus(
            .notFound,
            ranges.isEmpty
                ? "none of its groups has the namespace '\(selection.namespace)': check --from-namespace"
                : "it lacks a shard of namespace '\(selection.namespace)': take another backup")
    }

    private mutating func open(_ file: String) throws {
        let read = try opener(file)
        let pages = ExportPages(namespace: selection.namespace, query: selection.filter, scope: .families)
        let first = try pages.request.map(read)
        shard = Shard(read: read, pages: pages, firstPage: first)
        ranges.append(first?.hashRange ?? .whole)
    }
}
