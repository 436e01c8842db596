import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

/// The calls of `ImportService` about the journal and its held runs. `RunIntake` serves those that bring runs.
package struct ImportCalls: NamespaceService, FeatureCalls {
    /// Runs in one request of an import.
    static let requestRunCountMax = 1_000
    /// The text that says why a run was refused, or stays held.
    static let problemByteCountMax = 2 << 10
    private static let pageRunCount = 500

    package let workflows: Workflows
    package let namespace: String

    package init(workflows: Workflows, namespace: String) { (self.workflows, self.namespace) = (workflows, namespace) }

    package static func start(in workflows: Workflows, _ router: Router) {
        let calls = Self(workflows: workflows, namespace: defaultNamespace)
        calls.serve(Self.begin, on: router)
        calls.serve(Self.get, on: router)
        calls.serve(Self.update, on: router)
        calls.serve(Self.setGate, on: router)
        calls.serve(Self.list, on: router)
        let intake = RunIntake(workflows, router.admission)
        intake.register(on: router)
        workflows.add(intake)
        workflows.add(ImportFinisher(workflows))
        router.serve { (call, request: MarkRunsRequest) in
            // A first read that was delayed may be the one that the cluster has.
            guard !request.runs.contains(where: { $0.stage == .fenced }) else {
                return call.fail(.invalidArgument, "only a read after the fence gives the stage FENCED: use ImportRuns")
            }
            intake.change(request.runs, to: .held, in: request.namespaceName, for: call) {
                .markRun(
                    epoch: request.epoch, execution: $0.execution,
                    stage: RunStage(rawValue: $0.stage.rawValue), problem: $0.problem.shortened(to: problemByteCountMax)
                )
            }
        }
        router.serve { (call, request: ResolveHeldRunsRequest) in
            intake.change(request.runs, to: .resolved, in: request.namespaceName, for: call) {
                request.deletes
                    ? .discardRun(execution: $0.execution, heldMilliseconds: $0.heldMilliseconds)
                    : .releaseRun(execution: $0.execution, heldMilliseconds: $0.heldMilliseconds)
            }
        }
        router.serve { (call, request: SyncImportRequest) in
            ShardJournals(workflows: workflows, namespace: request.shardNamespace).answer(call, request)
        }
    }

    private var journals: ShardJournals { ShardJournals(workflows: workflows, namespace: namespace) }

    private func begin(_ call: any ServiceCall, _ request: BeginImportRequest) {
        guard call.accept(unless: request.source.isEmpty ? "source is empty: say where the runs come from" : nil) else {
            return
        }
        let command = ExecutionCommand.beginImport(
            id: node.makeRunID(), source: request.source, query: request.query,
            closesNamespace: request.closesNamespace, sourceRetentionMilliseconds: request.sourceRetentionMilliseconds,
            epoch: request.epoch)
        changeJournal(by: command, for: call)
    }

    private func get(_ call: any ServiceCall, _: GetImportRequest) {
        workflows.read(namespace, for: call) {
            report($0.record.journal ?? ImportJournal(), isChanged: false, to: call)
        }
    }

    private func update(_ call: any ServiceCall, _ request: UpdateImportRequest) {
        guard request.phase != .released, request.phase != .undone else {
            return call.fail(.invalidArgument, "only the leader sets the phase '\(request.phase)': wait for it")
        }
        let command = ExecutionCommand.updateImport(
            epoch: request.epoch, phase: JournalPhase(rawValue: request.phase.rawValue),
            notes: request.notes.map { JournalNote(key: $0.key, value: $0.value) })
        guard request.phase != .unspecified else { return changeJournal(by: command, for: call) }
        journals.prepare(JournalPhase(rawValue: request.phase.rawValue), for: call) {
            changeJournal(by: command, for: call)
        }
    }

    private func setGate(_ call: any ServiceCall, _ request: SetGateRequest) {
        let gate = request.gate.map {
            Gate(
                revision: $0.revision, state: GateState(rawValue: $0.closure.rawValue), openTypes: $0.openTypes,
                closedClasses: $0.closedClasses.map {
                    GateClass(name: $0.name, holder: $0.holder, revision: $0.revision)
                })
        }
        changeJournal(
            by: .setGate(gate: gate, setsClasses: request.setsClasses), for: call)
    }

    private func changeJournal(by command: ExecutionCommand, for call: any ServiceCall) {
        workflows.dispatcher.propose(command, in: namespace, by: call.principal) { result in
            guard case .success(.journal(let journal)) = result else { return call.respond(to: result) { _ in nil } }
            node.reconcileSoon()
            report(journal, isChanged: true, to: call)
        }
    }

    private func report(_ journal: ImportJournal, isChanged: Bool, to call: any ServiceCall) {
        journals.sum(journal, isChanged: isChanged, for: call) {
            var record = ImportRecord($0, in: namespace)
            let gate = $0.gate ?? Gate()
            record.gate = NamespaceGate(
                revision: gate.revision, closure: Closure(rawValue: gate.state.rawValue), openTypes: gate.openTypes,
                closedClasses: gate.closedClasses.map {
                    ClosedClass(name: $0.name, holder: $0.holder, revision: $0.revision)
                })
            call.respond(record)
        }
    }

    private func list(_ call: any ServiceCall, _ request: ListHeldRunsRequest) {
        let token = String(decoding: request.pageToken, as: UTF8.self)
        guard let last = token.isEmpty ? 0 : Int64(token), last >= 0 else {
            return call.fail(.invalidArgument, "page_token is not one that ListHeldRuns gave: begin without it")
        }
        let stages = request.stage == .unspecified ? [] : [RunStage(rawValue: request.stage.rawValue)]
        workflows.read(namespace, for: call) { namespace in
            let (number, group, owned) = (namespace.number, workflows.group.id, OwnedRows(namespace))
            runs.scan(for: call, of: number) { database throws(StorageError) -> ListHeldRunsResponse in
                let rows = try TransferRows.held(
                    in: number, stages: stages, workflowID: request.workflowID, after: LogIndex(UInt64(last)),
                    count: Self.pageRunCount, database)
                var page = ListHeldRunsResponse()
                for row in rows where owned.contains(id: row.execution.workflowID) {
                    guard case .success(let run)? = try RunReader(database, group: group).runWithoutEvents(row.run)
                    else { throw .damaged(file: database.path, offset: 0, reason: "run \(row.run) cannot be read") }
                    page.runs.append(HeldRun(run))
                }
                if rows.count == Self.pageRunCount, let row = rows.last {
                    page.nextPageToken = Array("\(row.run.rawValue)".utf8)
                }
                return page
            } completion: {
                call.respond($0)
            }
        }
    }
}

extension HeldRun {
    fileprivate init(_ run: Execution) {
        let (hold, parent) = (run.state.hold, run.state.parent?.execution)
        self.init(
            workflowID: run.request.workflowID, runID: run.state.runID,
            stage: HoldStage(rawValue: hold?.stage.rawValue ?? 0), problem: hold?.problem ?? "",
            parentWorkflowID: parent?.workflowID ?? "", parentRunID: parent?.runID ?? "", eventCount: run.history.count,
            heldMilliseconds: hold?.heldMilliseconds ?? 0)
    }

    fileprivate var execution: Temporal.WorkflowExecution { .init(workflowID: workflowID, runID: runID) }
}

extension ImportRecord {
    fileprivate init(_ journal: ImportJournal, in namespace: String) {
        self.init(
            id: journal.id, namespace: namespace, source: journal.source, query: journal.query,
            phase: ImportPhase(rawValue: journal.phase.rawValue), epoch: journal.epoch,
            closesNamespace: journal.closesNamespace, beganMilliseconds: journal.beganMilliseconds,
            sourceRetentionMilliseconds: journal.sourceRetentionMilliseconds,
            deadlineMilliseconds: journal.deadlineMilliseconds, endedCount: journal.endedCount,
            heldCount: journal.heldCount, releasedCount: journal.releasedCount,
            notes: journal.notes.map { ImportNote(key: $0.key, value: $0.value) })
    }
}
