import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

/// The runs of one call, with all that another thread needs to make commands of them.
struct RunReading: Sendable {
    private let runs: [TransferredRun]
    private let namespace: String
    private let importID: String
    /// It is nil for a check, which needs no commands.
    private let epoch: Epoch?
    private let limits: RunLimits
    private let hasObjects: Bool
    private let callID: String
    private let pieceByteCount: Int
    private let hasZone: @Sendable (String) -> Bool

    init(_ runs: [TransferredRun], in namespace: String, importID: String, epoch: Epoch?, _ workflows: Workflows) {
        (self.runs, self.namespace, self.importID, self.epoch) = (runs, namespace, importID, epoch)
        limits = workflows.engine.namespaces.limits(of: namespace)
        hasObjects = workflows.engine.namespaces[namespace]?.record.objectSupport != .disabled
        callID = workflows.node.makeRequestID()
        pieceByteCount = workflows.pieceByteCount
        hasZone = workflows.zones.canLoad
    }

    func changes() -> [RunChange] {
        runs.enumerated().map { index, run in
            do throws(ImportRefusal) {
                if run.isState {
                    let read = try ObjectState(reading: run).run
                    return change(run, read.state, read.history.bytes, pieceID: "\(callID)/\(index)")
                }
                let read = try ImportedRun(reading: run, in: namespace, importID: importID, limits: limits)
                return change(run, read.state, read.history, pieceID: "\(callID)/\(index)")
            } catch {
                return RunChange(
                    workflowID: run.workflowID, result: ImportResult(refusing: error.problem, eventID: error.eventID))
            }
        }
    }

    private func change(_ run: TransferredRun, _ state: ExecutionState, _ history: [UInt8], pieceID: String)
        -> RunChange
    {
        let isRunning = state.status == .running
        var change = RunChange(
            workflowID: run.workflowID, result: ImportResult(outcome: isRunning || run.isState ? .held : .ended))
        let zone = isRunning ? CronSchedule.zoneName(in: state.request.cronSchedule) : nil
        if let zone, !hasZone(zone) {
            change.result = ImportResult(
                refusing:
                    "its cron schedule has the unknown time zone '\(zone.prefix(100))': install tzdata on the nodes",
                eventID: 1)
        } else if run.object != nil, !hasObjects {
            change.result = ImportResult(refusing: ImportRefusal.lackOfObjects)
        } else if !run.isOfKey, hasObjects, isRunning,
            ObjectID.isCall(run.workflowID, type: state.request.workflowType.name)
        {
            change.result = ImportResult(
                refusing: "its id and type are those of a call of an object, but no export marks it as one: "
                    + "let it end on the source, or import an export of its key")
        } else if let epoch {
            change.zone = zone
            change.commands = ArraySlice(
                ExecutionCommand.importing(
                    state, history: history, description: run.description,
                    stage: RunStage(rawValue: run.stage.rawValue), epoch: epoch, pieceID: pieceID,
                    byteCountMax: pieceByteCount, stateVersion: run.object?.stateVersion ?? "",
                    unrecorded: run.unrecorded))
        }
        return change
    }
}

extension TransferredRun {
    /// The id of the run's object, if that has a state here which is not held.
    fileprivate func existingKey(in namespace: Namespace.Number, _ database: StateDatabase) throws(StorageError)
        -> String?
    {
        guard object != nil else { return nil }
        return try database.first(
            "SELECT workflow_id FROM run_states s WHERE namespace = ? AND workflow_id = ? AND NOT \(TransferRows.isHeld("s"))",
            [.int(RunKind.object.section(of: namespace)), .text(ObjectID.text(ofCall: workflowID) ?? workflowID)]
        ) { $0.text(0) }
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
        let number = namespace.map { Int64(run.isState ? RunKind.object.section(of: $0) : $0) } ?? -1
        let isHeld = TransferRows.isHeld("s")
        let same = try database.first(
            """
            SELECT namespace = ? AND workflow_id = ?, \(isHeld) FROM run_states s INDEXED BY states_by_run_id WHERE run_id = ?
            AND namespace & \(RunSection.highestNamespace) NOT IN (SELECT number FROM namespaces WHERE record IS NULL)
            """, [.integer(number), .text(run.workflowID), .text(run.runID)]
        ) { (isOwn: $0.integer(0) == 1, isHeld: $0.integer(1) == 1) }
        if let same {
            if !same.isHeld { outcome = .present }
            if !same.isOwn {
                self = .init(refusing: "another workflow of the cluster has this run id: delete that one")
            }
        } else if let namespace, let objectID = try run.existingKey(in: namespace, database) {
            self = .init(refusing: ImportRefusal.existence(of: objectID))
        } else if outcome == .held, !run.isState, let quota {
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
