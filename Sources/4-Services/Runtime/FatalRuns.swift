import RaftoralBase
import RaftoralLibC

/// The runs whose code has trapped on this node, or was blocking its loop when it ended. Each has a file in the data directory,
/// until the cluster has stalled it. A kill or a power loss writes none. Used on any thread.
package final class FatalRuns: Sendable {
    package struct Mark: Sendable {
        package let run: RunID
        package let uuid: String
        package let epoch: Epoch
        /// What the code has done.
        package let deed: String
    }

    private static let prefix = "fatal-run-"
    /// In all tasks of a run, on whichever thread or actor they execute.
    @TaskLocal static var suspect: RunExecutor?

    private static let witness: Void = TrapNote.install {
        guard let suspect else { return TrapSuspects.noteTrap() }
        let deed = StepScope.isInside ? "the body of a step has trapped" : "its code has trapped"
        guard suspect.scheduler.fatalRuns == nil else { return suspect.blame(deed) }
        // A worker has no directory. No logger is safe in a signal handler.
        let line =
            "✗ Run \(suspect.run) of workflow \(suspect.workflowID.debugDescription), of the type "
            + "\(suspect.workflowType.debugDescription), ends this process: \(deed).\n"
        writeToStandardError(line)
    }

    /// From now on, a trap in the tasks of a run is blamed on that run.
    package static func watchTraps() { witness }

    package let suspects = TrapSuspects()
    private let disk: any Disk
    private let directory: String

    package init(disk: any Disk, directory: String) {
        self.disk = disk
        self.directory = directory
        Self.watchTraps()
    }

    /// Blocks. A file that a power loss has cut short has no UUID, and so belongs to no run.
    package func read() -> [Mark] {
        ((try? disk.list(directory)) ?? []).filter { $0.hasPrefix(Self.prefix) }.compactMap { name -> Mark? in
            guard let run = RunID(String(name.dropFirst(Self.prefix.count))) else { return nil }
            let file = try? disk.open(path(run), .readOnly)
            defer { file?.close() }
            var bytes = [UInt8](repeating: 0, count: 256)
            let count = bytes.withUnsafeMutableBytes { try? file?.read(into: $0, at: 0) } ?? 0
            let words = String(decoding: bytes[..<count], as: UTF8.self).split(separator: " ", maxSplits: 2).map(
                String.init)
            guard words.count == 3, let epoch = UInt64(words[1]) else {
                return Mark(run: run, uuid: "", epoch: 0, deed: "")
            }
            return Mark(run: run, uuid: words[0], epoch: Epoch(epoch), deed: words[2])
        }
    }

    /// Blocks. If the disk refuses, the node has no other way to remember the run.
    func write(_ mark: Mark) {
        remove(mark.run)
        write("\(mark.uuid) \(mark.epoch) \(mark.deed)", to: path(mark.run))
    }

    private func write(_ text: String, to path: String) {
        guard let file = try? disk.open(path, .createNew) else { return }
        Array(text.utf8).withUnsafeBytes { _ = try? file.write($0, at: 0) }
        try? file.synchronizeData()
        file.close()
        try? disk.synchronizeDirectory(directory)
    }

    /// Blocks.
    package func remove(_ run: RunID) {
        if (try? disk.remove(path(run))) != nil { try? disk.synchronizeDirectory(directory) }
    }

    /// Blocks. Returns what a trap without a suspect has left, and removes it: only consecutive traps count. Nil: there was none.
    func takeSuspects() -> String? {
        guard let file = try? disk.open(suspectsPath, .readOnly) else { return nil }
        var bytes = [UInt8](repeating: 0, count: TrapSuspects.fileByteCount)
        let count = bytes.withUnsafeMutableBytes { try? file.read(into: $0, at: 0) } ?? 0
        file.close()
        try? disk.remove(suspectsPath)
        return String(decoding: bytes[..<count], as: UTF8.self)
    }

    /// Blocks.
    func write(suspects text: String) { write(text, to: suspectsPath) }

    private var suspectsPath: String { "\(directory)/trap-suspects" }

    private func path(_ run: RunID) -> String { "\(directory)/\(Self.prefix)\(run)" }
}

extension RunExecutor {
    func blame(_ deed: String) { scheduler.fatalRuns?.write(.init(run: run, uuid: uuid, epoch: epoch, deed: deed)) }
}

extension LoopOccupant {
    /// Both block.
    package func blame() { executor.blame("its code has blocked the event loop") }
    package func forgive() { executor.scheduler.fatalRuns?.remove(run) }
}

private func writeToStandardError(_ text: String) { _ = write(STDERR_FILENO, text, text.utf8.count) }
