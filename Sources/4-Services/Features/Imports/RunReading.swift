import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralStorage
import RaftoralWorkflows

/// The runs of one call, with all that another thread needs to make commands of them.
struct RunReading: Sendable {
    private let runs: [TransferredRun]
    private let namespace: String
    private let importID: String
    /// It is nil for a check, which needs no commands.
    private let epoch: Epoch?
    private let limits: RunLimits
    private let callID: String
    private let pieceByteCount: Int
    private let hasZone: @Sendable (String) -> Bool

    init(_ runs: [TransferredRun], in namespace: String, importID: String, epoch: Epoch?, _ workflows: Workflows) {
        (self.runs, self.namespace, self.importID, self.epoch) = (runs, namespace, importID, epoch)
        limits = workflows.engine.namespaces.limits(of: namespace)
        callID = workflows.node.makeRequestID()
        pieceByteCount = workflows.pieceByteCount
        hasZone = workflows.zones.canLoad
    }

    func changes() -> [RunChange] {
        runs.enumerated().map { index, run in
            do throws(ImportRefusal) {
                let read = try ImportedRun(reading: run, in: namespace, importID: importID, limits: limits)
                return change(run, read, pieceID: "\(callID)/\(index)")
            } catch {
                return RunChange(
                    workflowID: run.workflowID, result: ImportResult(refusing: error.problem, eventID: error.eventID))
            }
        }
    }

    private func change(_ run: TransferredRun, _ read: ImportedRun, pieceID: String) -> RunChange {
        var change = RunChange(
            workflowID: run.workflowID, result: ImportResult(outcome: read.isRunning ? .held : .ended))
        let zone = read.isRunning ? CronSchedule.zoneName(in: read.state.request.cronSchedule) : nil
        if let zone, !hasZone(zone) {
            change.result = ImportResult(
                refusing:
                    "its cron schedule has the unknown time zone '\(zone.prefix(100))': install tzdata on the nodes",
                eventID: 1)
        } else if let epoch {
            change.zone = zone
            change.commands = ArraySlice(
                ExecutionCommand.importing(
                    read.state, history: read.history, description: run.description,
                    stage: RunStage(rawValue: run.stage.rawValue), epoch: epoch, pieceID: pieceID,
                    byteCountMax: pieceByteCount))
        }
        return change
    }
}

extension ImportResult {
    /// Adds what `apply` would find among the runs that the cluster has.
    /// - Parameter quota: why the namespace takes no further running run.
    mutating func check(
        _ run: TransferredRun, in namespace: Namespace.Number?, quota: String?, _ database: StateDatabase
    )
        throws(StorageError)
    {
        guard outcome != .refused else { return }
        let number = namespace.map { Int64($0) } ?? -1
        let isHeld = TransferRows.isHeld("s")
        let same = try database.first(
            """
            SELECT namespace = ? AND workflow_id = ?, \(isHeld) FROM run_states s INDEXED BY states_by_run_id WHERE run_id = ?
            AND namespace NOT IN (SELECT number FROM namespaces WHERE record IS NULL)
            """, [.integer(number), .text(run.workflowID), .text(run.runID)]
        ) { (isOwn: $0.integer(0) == 1, isHeld: $0.integer(1) == 1) }
        if let same {
            if !same.isHeld { outcome = .present }
            if !same.isOwn {
                self = .init(refusing: "another workflow of the cluster has this run id: delete that one")
            }
        } else if outcome == .held, let quota {
            self = .init(refusing: quota)
        } else if outcome == .held {
            let live = try database.first(
                """
                SELECT run_id FROM run_states s INDEXED BY states_by_workflow
                WHERE namespace = ? AND workflow_id = ? AND closed_ms = ? AND NOT \(isHeld)
                """, [.integer(number), .text(run.workflowID), .integer(RunTables.openMilliseconds)]
            ) { $0.text(0) }
            if let live {
                self = .init(refusing: "run \(live) of this workflow id is running here: end one of the two")
            }
        }
    }
}
