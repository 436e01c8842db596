import RaftoralBase
import RaftoralClusterClient
import RaftoralMessages
import RaftoralStorage
import RaftoralTransport

/// Opens the backup at a path, and returns what answers `ExportRuns` from it. Both block.
package typealias BackupOpener = @Sendable (String) throws -> (ExportRunsRequest) throws -> ExportRunsResponse

/// Which runs of which files an import takes.
package struct FileSelection: Sendable {
    let path: String
    /// The namespace within a backup.
    let namespace: String
    let query: String
    let workflowID: String

    package init(path: String, namespace: String, query: String, workflowID: String) {
        (self.path, self.namespace, self.query, self.workflowID) = (path, namespace, query, workflowID)
    }

    /// The query, or one for the workflow and its descendants.
    var filter: String {
        guard !workflowID.isEmpty else { return query }
        let id = workflowID.unicodeScalars.map { $0 == "'" || $0 == "\\" ? "\\\($0)" : "\($0)" }.joined()
        return "WorkflowId = '\(id)' OR RootWorkflowId = '\(id)'"
    }
}

/// The selected runs of a path, batch by batch. It blocks.
///
/// Unchecked: one thread uses it at a time.
final class RunSupply: @unchecked Sendable {
    let manifest: ExportManifest?
    /// Returns nil at the end.
    let next: () throws -> ExportRunsResponse?

    init(_ selection: FileSelection, disk: any Disk, openBackup: BackupOpener) throws {
        let path = selection.path
        guard selection.query.isEmpty || selection.workflowID.isEmpty else {
            throw TransferFailure("give --query or --workflow-id, not both")
        }
        if Self.isDatabase(path, disk) || BackupManifest.exists(in: path, disk: disk) {
            (manifest, next) = (nil, try Self.backup(selection, disk, openBackup))
            return
        }
        guard selection.query.isEmpty else {
            throw TransferFailure(
                "--query needs a server or a backup, and \(path) is neither: give --workflow-id, or export with --query"
            )
        }
        var files = try RunFiles(path, workflowID: selection.workflowID, disk: disk)
        manifest = files.manifest
        next = { try files.nextBatch() }
    }

    private static func isDatabase(_ path: String, _ disk: any Disk) -> Bool {
        guard let file = try? disk.open(path, .readOnly) else { return false }
        defer { file.close() }
        let magic = Array("SQLite format 3".utf8)
        var start = [UInt8](repeating: 0, count: magic.count)
        _ = try? start.withUnsafeMutableBytes { try file.read(into: $0, at: 0) }
        return start == magic
    }

    /// Finds the file of the namespace's group. While a split ends, the higher of two groups has the newer runs.
    private static func open(
        _ selection: FileSelection, _ disk: any Disk, _ opener: BackupOpener, first request: ExportRunsRequest?
    ) throws -> (read: (ExportRunsRequest) throws -> ExportRunsResponse, first: ExportRunsResponse?) {
        guard let manifest = try BackupManifest.load(from: selection.path, disk: disk) else {
            let read = try opener(selection.path)
            return (read, try request.map(read))
        }
        let likely = try MembershipState(decoding: manifest.directory).group(ofNamespace: selection.namespace)
        let groups = manifest.parts.map(\.group).ordered { $0 > $1 }
        // Group 1 is also the hint for a name that the manifest does not know.
        let hinted = groups.filter { $0 == likely && $0 != .firstWorkflows }
        for group in hinted + groups.filter({ !hinted.contains($0) }) {
            let read = try opener(manifest.file(of: group, in: selection.path, disk: disk))
            do { return (read, try request.map(read)) } catch {
                guard (error as? GRPCStatus)?.code == .notFound else { throw error }
            }
        }
        throw GRPCStatus(
            .notFound, "none of its groups has the namespace '\(selection.namespace)': check --from-namespace")
    }

    private static func backup(_ selection: FileSelection, _ disk: any Disk, _ opener: BackupOpener) throws -> () throws
        ->
        ExportRunsResponse?
    {
        func explained<Value>(_ body: () throws -> Value) throws -> Value {
            do { return try body() } catch {
                // The description of a `StorageError` advises the operator of a node.
                let reason: String =
                    switch error as? StorageError {
                    case .damaged(_, _, let reason)?: "\(reason). Copy it again, or take another one"
                    case .disk(let error)?, .noSpace(let error)?: "\(error)"
                    default: (error as? GRPCStatus)?.message ?? "\(error)"
                    }
                throw TransferFailure(
                    "cannot import from the backup \(selection.path): \(reason)")
            }
        }
        var pages = ExportPages(namespace: selection.namespace, query: selection.filter, scope: .families)
        // A wrong namespace or query must fail before the import begins.
        let (read, firstPage) = try explained { try Self.open(selection, disk, opener, first: pages.request) }
        var first = firstPage
        return {
            guard let answer = try first.take() ?? explained({ try pages.request.map(read) }) else { return nil }
            var page = pages.take(answer)
            // A run that the backup shows as held may have been released since.
            for place in page.runs.indices { page.runs[place].stage = .copied }
            return page
        }
    }
}
