import RaftoralBase
import RaftoralMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// One import is undone, and the next is released. The journal is compared whole with a model after each step.
final class ImportJournalDrill {
    private let client: Exercise
    private let runs: PortableRuns
    private var model: ImportRecord
    private var files: [TransferredRun] = []

    init(_ client: Exercise) {
        (self.client, runs) = (client, PortableRuns(client: client))
        model = ImportRecord(namespace: client.name, gate: NamespaceGate())
    }

    func play() async throws {
        for id in ["saved", "fenced", "copied", "failed", "taken", "ended", "ended"] {
            try await runs.start(id)
            if id == "ended" { try await client.terminate(id) }
            try await client.sleep(milliseconds: 20)
        }
        files = try await runs.export()
        try await runs.delete(files)
        try await runs.start("taken")
        try await check()
        try await undo()
        try await closeGate()
        try await release()
    }

    private func undo() async throws {
        try await begin("first", closes: false)
        try await expectStart(isRefused: false)
        try await bring(0, as: .saved, .held)
        // The source's retention counts from the first saved run, a moment after the beginning.
        model.deadlineMilliseconds = try await client.send(GetImportRequest(namespace: client.name))
            .deadlineMilliseconds
        let delay = model.deadlineMilliseconds - model.beganMilliseconds - model.sourceRetentionMilliseconds
        try client.require((0..<10_000).contains(delay), "the deadline is off by \(delay) ms")
        let notes = [
            ImportNote(key: "a", value: [1]), ImportNote(key: "b", value: [2]), ImportNote(key: "a", value: [3]),
        ]
        for (sent, kept) in [
            ([notes[1], notes[0]], [notes[0], notes[1]]), ([notes[2], ImportNote(key: "b")], [notes[2]]),
        ] {
            try await client.send(UpdateImportRequest(namespace: client.name, epoch: model.epoch, notes: sent))
            model.notes = kept
            try await check()
        }
        try await enter(.undoing, reaching: .undoing)
        try await client.expectRefusal(of: entering(.releasing), with: .failedPrecondition)
        try await client.expectRefusal(
            of: ImportRunsRequest(namespace: client.name, epoch: model.epoch, runs: [files[1]]),
            with: .failedPrecondition)
        try await mark(0, as: .undone, .held)
        (model.heldCount, model.notes) = (0, [])
        try await enter(.discarding, reaching: .undone)
        try client.require(await client.describe("saved") == nil, "an undone import leaves its run")
    }

    private func closeGate() async throws {
        let gates: [(NamespaceGate, isClosed: Bool)] = [
            (.init(revision: 1, closure: .exporting, openTypes: ["other"]), true),
            (.init(revision: 2, closure: .exported, openTypes: ["other", client.name]), false),
            (.init(revision: 3), false), (.init(revision: 5, closure: .importing), true),
        ]
        for (gate, isClosed) in gates {
            for _ in 0..<2 { try await client.send(SetGateRequest(namespace: client.name, gate: gate)) }
            model.gate = gate
            try await check()
            try await expectStart(isRefused: isClosed)
        }
        try await client.expectRefusal(
            of: SetGateRequest(namespace: client.name, gate: .init(revision: 5)), with: .failedPrecondition)
        try await client.expectRefusal(
            of: HoldRunRequest(namespace: client.name, workflowID: "taken", beforeRevision: 5),
            with: .failedPrecondition)
        try await client.signal("taken", "passes")
    }

    private func release() async throws {
        try await begin("second", closes: true)
        try await upload(1)
        try await bring(2, as: .copied, .held)
        try await bring(3, as: .fenced, .held)
        try await bring(4, as: .fenced, .refused)
        for number in [6, 5] { try await bring(number, as: .unspecified, .ended) }
        try await bring(5, as: .unspecified, .present)
        let checked = try await client.send(CheckRunsRequest(namespace: client.name, runs: Array(files[3...5])))
        try client.expect("the check", checked.results.map(\.outcome), is: [.held, .refused, .present])
        try await mark(5, as: .failed, .refused)
        try await mark(3, as: .failed, .held)
        for stage: HoldStage in [.fenced, .copied, .failed] {
            try client.expect("the runs of a stage", await runs.held(stage).map(\.workflowID), is: ["\(stage)"])
        }
        try await runs.resolve(runs.held(), deletes: client.pick(true, false), .refused)
        try await client.expectRefusal(of: entering(.done), with: .failedPrecondition)
        try await client.expectRefusal(of: entering(.released), with: .invalidArgument)
        (model.heldCount, model.releasedCount, model.gate) = (2, 1, NamespaceGate(revision: 6))
        try await enter(.releasing, reaching: .released)
        try await expectStart(isRefused: false)
        try await client.expectRefusal(of: entering(.undoing), with: .failedPrecondition)
        try await enter(.copying, reaching: .released)
        try client.expect("the problems of the held runs", await runs.held().map(\.problem), is: ["", "marked"])
        try await runs.resolve(runs.held(.copied), deletes: false, .resolved)
        try await runs.resolve(runs.held(.failed), deletes: true, .resolved)
        (model.heldCount, model.releasedCount) = (0, 2)
        try await enter(.done, reaching: .done)
        for number in [1, 2, 3, 6] {
            let found = try await client.describe(files[number].workflowID)?.workflowExecutionInfo?.execution?.runID
            try client.expect(
                "the newest run of \(files[number].workflowID)", found, is: number == 3 ? nil : files[number].runID)
        }
    }

    // MARK: - Steps

    private func check() async throws {
        try await client.wait(for: "the journal", toBe: model) {
            try await client.send(GetImportRequest(namespace: client.name))
        }
    }

    /// A repetition takes the import over.
    private func begin(_ source: String, closes: Bool) async throws {
        let request = BeginImportRequest(
            namespace: client.name, source: source, query: "WorkflowId != ''", closesNamespace: closes,
            sourceRetentionMilliseconds: 86_400_000)
        let first = try await client.send(request)
        try client.require(first.id != model.id, "two imports have the same id")
        try await client.send(request)
        model = ImportRecord(
            id: first.id, namespace: client.name, source: source, query: request.query, phase: .copying,
            epoch: Epoch(rawValue: model.epoch.rawValue + 2), closesNamespace: closes,
            beganMilliseconds: first.beganMilliseconds,
            sourceRetentionMilliseconds: request.sourceRetentionMilliseconds, gate: model.gate)
        var others = [request, request, request]
        (others[0].source, others[1].query, others[2].epoch) = ("other", "", model.epoch)
        for other in others { try await client.expectRefusal(of: other, with: .failedPrecondition) }
        try await client.expectRefusal(
            of: UpdateImportRequest(namespace: client.name, epoch: first.epoch), with: .failedPrecondition)
        try await check()
    }

    private func entering(_ phase: ImportPhase) -> UpdateImportRequest {
        .init(namespace: client.name, epoch: model.epoch, phase: phase)
    }

    private func enter(_ phase: ImportPhase, reaching reached: ImportPhase) async throws {
        try await client.send(entering(phase))
        model.phase = reached
        try await check()
    }

    private func bring(_ number: Int, as stage: HoldStage, _ outcome: ImportOutcome) async throws {
        files[number].stage = stage
        // A held run may come again, and counts once.
        for _ in 0..<(outcome == .held ? 2 : 1) {
            try await expect(
                outcome,
                of: client.send(ImportRunsRequest(namespace: client.name, epoch: model.epoch, runs: [files[number]])))
        }
        if outcome == .held { model.heldCount += 1 }
        if outcome == .ended { model.endedCount += 1 }
    }

    /// The pieces overlap.
    private func upload(_ number: Int) async throws {
        files[number].stage = .fenced
        let (bytes, id) = (files[number].encoded(), files[number].workflowID)
        func piece(_ range: Range<Int>) -> UploadRunRequest {
            .init(
                namespace: client.name, uploadID: "up", byteCount: UInt64(bytes.count),
                offset: UInt64(range.lowerBound), content: Array(bytes[range]), workflowID: id)
        }
        try await client.send(piece(0..<50))
        try await client.expectRefusal(of: piece(51..<60), with: .aborted)
        for range in [0..<50, 30..<90, 90..<bytes.count] { try await client.send(piece(range)) }
        try await expect(
            .held,
            of: client.send(
                ImportRunsRequest(namespace: client.name, epoch: model.epoch, uploadID: "up", workflowID: id)))
        model.heldCount += 1
    }

    private func mark(_ number: Int, as stage: HoldStage, _ outcome: ImportOutcome) async throws {
        let run = HeldRun(
            workflowID: files[number].workflowID, runID: files[number].runID, stage: stage, problem: "marked")
        try await expect(
            outcome, of: client.send(MarkRunsRequest(namespace: client.name, epoch: model.epoch, runs: [run])))
    }

    private func expect(_ outcome: ImportOutcome, of answer: ImportRunsResponse) throws {
        try client.expect("the outcome of \(answer)", answer.results.map(\.outcome), is: [outcome])
    }

    private func expectStart(isRefused: Bool) async throws {
        let answer = try await client.send(client.startRequest("new-\(client.random.next())"), unless: .unavailable)
        try client.expect("the refusal of a start under \(model)", answer == nil, is: isRefused)
    }
}
