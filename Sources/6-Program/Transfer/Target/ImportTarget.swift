import RaftoralProtobuf
import RaftoralBase
import RaftoralMessages
import RaftoralTransport

/// One namespace of the Raftoral cluster that runs move into or out of, with the journal of its import.
package final class ImportTarget: NamespaceClient {
    /// Makes one attempt at any node of the cluster. The message of a status is ready for the operator.
    package typealias Attempt = (_ path: String, _ request: [UInt8], _ timeout: Nanoseconds) async throws -> Result<
        [UInt8], GRPCStatus
    >

    /// For how long `raftoral import` and `raftoral export` repeat a call that the cluster cannot answer.
    static let retryMillisecondsMax: UInt64 = 120_000
    /// The operator hears of failures that last longer than an election.
    private static let silence = Nanoseconds.seconds(5)

    package let namespace: String
    /// The journal as the cluster last reported it. Its id is empty before that.
    package private(set) var record = ImportRecord()
    /// The epoch that `begin` has got. A later record may have that of another command.
    private(set) var epoch: Epoch = 0
    let context: TransferContext
    var uploadNumber = 0
    private let attempt: Attempt
    private var hasAnswered = false
    private var warnedAt: Nanoseconds = 0

    package init(namespace: String, context: TransferContext, attempt: @escaping Attempt) {
        (self.namespace, self.context, self.attempt) = (namespace, context, attempt)
    }

    package func call(_ path: String, _ request: [UInt8]) async throws -> [UInt8] {
        let (clock, began) = (context.environment.clock, context.environment.clock.now)
        var (failureCount, timeout) = (0, Nanoseconds.seconds(20))
        while true {
            switch try await attempt(path, request, timeout) {
            case .success(let answer):
                hasAnswered = true
                return answer
            case .failure(let status):
                failureCount += 1
                // A wrong address is reported within a second.
                let isUnknown = !hasAnswered && status.cause != .other && failureCount > 3
                guard [.unavailable, .deadlineExceeded, .resourceExhausted].contains(status.code), !isUnknown,
                    clock.now - began < .milliseconds(Self.retryMillisecondsMax)
                else { throw TransferFailure(status.message, code: status.code) }
                if status.code == .deadlineExceeded { timeout *= 2 }
                if clock.now - max(began, warnedAt) > Self.silence {
                    warnedAt = clock.now
                    context.reporter.warn("waiting for the cluster: \(status.message.prefix { $0 != "\n" })")
                }
                await context.pause(.milliseconds(25 << UInt64(min(failureCount, 5))))
            }
        }
    }

    // MARK: - The journal

    /// The unfinished import, or else the last one. Returns nil if there was none, or the namespace does not exist.
    @discardableResult
    package func read() async throws -> ImportRecord? {
        record = try await call(GetImportRequest(namespace: namespace), tolerating: [.notFound]) ?? ImportRecord()
        return record.id.isEmpty ? nil : record
    }

    /// Begins an import, or takes the unfinished one over from the command that ran it.
    @discardableResult
    package func begin(source: String, query: String, closesNamespace: Bool, sourceRetentionMilliseconds: Int64 = 0)
        async throws -> ImportRecord
    {
        let known = MoveStanding(of: self).isUnfinished ? record.id : nil
        try await change {
            // The operator may have taken long to answer a question.
            guard known == nil || known == record.id && MoveStanding(of: self).isUnfinished else {
                throw TransferFailure(
                    "another command has ended the import into namespace '\(namespace)' meanwhile: see --status")
            }
            return BeginImportRequest(
                namespace: namespace, source: source, query: query, closesNamespace: closesNamespace,
                sourceRetentionMilliseconds: sourceRetentionMilliseconds,
                epoch: Epoch(rawValue: record.epoch.rawValue + 1))
        }
        epoch = record.epoch
        return record
    }

    /// Raises the revision of the gate, which makes the holds that are under way void. Without the namespace it does nothing.
    package func setGate(_ edit: (inout NamespaceGate) -> Void) async throws {
        try await change { () -> SetGateRequest? in
            guard var gate = record.gate else { return nil }
            edit(&gate)
            gate.revision += 1
            return SetGateRequest(namespace: namespace, gate: gate, setsClasses: true)
        }
    }

    /// Closes the namespace until the release of an import, also if that is undone. A closed one keeps its open types.
    func close(except types: [String] = []) async throws {
        try await setGate { if $0.closure == .open { ($0.closure, $0.openTypes) = (.importing, types) } }
    }

    /// Each request names the state that it follows, so a delayed one does nothing. One whose answer was lost is made anew.
    private func change<Request: MethodRequest>(_ next: () throws -> Request?) async throws
    where Request.Answer == ImportRecord {
        for attempt in 1...5 {
            try await read()
            guard let request = try next() else { return }
            guard let answer = try await call(request, tolerating: attempt < 5 ? [.failedPrecondition] : []) else {
                continue
            }
            record = answer
            return
        }
    }

    package func update(phase: ImportPhase = .unspecified, notes: [ImportNote] = []) async throws {
        record = try await call(UpdateImportRequest(namespace: namespace, epoch: epoch, phase: phase, notes: notes))
    }

    package func note(_ key: String) -> [UInt8]? { record.notes.first { $0.key.isExactly(key) }?.value }

    /// Commits the decision to release, unless the journal has it, and waits for the phase `released`.
    package func release() async throws {
        if ![.releasing, .released, .done].contains(record.phase) { try await update(phase: .releasing) }
        try await wait(during: .releasing, "Releasing runs")
    }

    /// Has the held runs deleted, which needs the phase `undoing`, and waits for the phase `undone`.
    package func discard() async throws {
        if ![.discarding, .undone].contains(record.phase) { try await update(phase: .discarding) }
        try await wait(during: .discarding, "Deleting held runs")
    }

    private func wait(during phase: ImportPhase, _ step: String) async throws {
        let (id, total) = (record.id, Int(record.heldCount))
        while record.phase == phase {
            await context.pause(.milliseconds(50))
            guard try await read()?.id == id else {
                throw TransferFailure(
                    "namespace '\(namespace)' no longer has import \(id): check whether someone else is running an import"
                )
            }
            context.reporter.progress(step, done: total &- Int(record.heldCount), of: total)
        }
    }
}
