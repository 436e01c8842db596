import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralProtoJSON
import RaftoralProtobuf
import RaftoralStorage

/// Writes an export. Its lines get their file's name only when everything is durable. All of it blocks.
///
/// Unchecked: one thread uses it at a time.
package final class ExportWriter: @unchecked Sendable {
    private let disk: any Disk
    private let write: ([UInt8]) throws -> Void
    private var file: IncomingFile?
    /// The folder that gets a file for each history.
    private var histories: String?

    package init(disk: any Disk, stream: @escaping ([UInt8]) throws -> Void) { (self.disk, write) = (disk, stream) }

    /// Takes the place of an unfinished export, and of nothing else.
    package convenience init(disk: any Disk, path: String, isFolder: Bool) throws {
        let lines = isFolder ? path + "/" + ExportManifest.indexName : path
        if isFolder { try disk.createDirectory(path) }
        let names = isFolder ? try disk.list(path) : []
        let isUnfinished = names.contains(ExportManifest.indexName + IncomingFile.temporarySuffix)
        guard (try? disk.open(lines, .readOnly))?.close() == nil,
            isUnfinished || !names.contains(ExportManifest.historiesName)
        else {
            throw TransferFailure(
                "\(path) \(isFolder ? "has an export already" : "exists"): remove it, or choose another name")
        }
        let file = try IncomingFile(lines, disk: disk)
        self.init(disk: disk) { try file.append($0) }
        self.file = file
        guard isFolder else { return }
        let folder = path + "/" + ExportManifest.historiesName
        try disk.createDirectory(folder)
        for name in try disk.list(folder) { try disk.remove(folder + "/" + name) }
        histories = folder
    }

    func begin(_ manifest: ExportManifest) throws { try write(manifest.json(.first)) }

    /// Returns the runs that JSON cannot express.
    func append(_ runs: [TransferredRun], isMove: Bool) throws -> [HeldRun] {
        var (bytes, omitted): ([UInt8], [HeldRun]) = ([], [])
        for run in runs {
            var line = RunLine(
                workflowID: run.workflowID, runID: run.runID, history: run.history, description: run.description,
                bufferedEvents: run.bufferedEvents)
            (line.isHeld, line.heldMilliseconds) = (isMove && run.stage == .exported, run.heldMilliseconds)
            (line.object, line.state) = (run.object?.encoded() ?? [], run.objectState)
            line.unrecorded = run.unrecorded?.encoded() ?? []
            do {
                if let histories, !run.isState {
                    line.historyFile = "\(Self.safe(run.workflowID))_\(Self.safe(run.runID)).json"
                    try save(line.historyJSON(), as: histories + "/" + line.historyFile)
                }
                bytes += try line.json()
            } catch let failure as JSONFailure {
                omitted.append(
                    HeldRun(workflowID: run.workflowID, runID: run.runID, problem: "\(failure)"))
            }
        }
        try write(bytes)
        return omitted
    }

    func finish(_ manifest: ExportManifest) throws {
        if let histories { try disk.synchronizeDirectory(histories) }
        try write(manifest.json(.last))
        try file?.finish()
    }

    private func save(_ bytes: [UInt8], as path: String) throws {
        let file = try disk.open(path, .createNew)
        defer { file.close() }
        try bytes.withUnsafeBytes { try file.write($0, at: 0) }
        try file.synchronizeData()
    }

    /// A part of a file name that no file system or shell misreads. The run id makes the name unique.
    private static func safe(_ id: String) -> String {
        let characters = id.unicodeScalars.prefix(100).enumerated().map { place, scalar -> Character in
            let character = Character(scalar)
            return scalar.isASCII && (character.isLetter || character.isNumber) || scalar == "-" && place > 0
                ? character : "_"
        }
        return String(characters)
    }
}
