import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralOperatorMessages
import RaftoralRuntime
import RaftoralTemporalMessages

// What a node takes from a Swift worker, and in which form.
extension Command {
    /// The run whose owner may propose the command. Nil: no worker may.
    ///
    /// These change their own run. Beyond it, a delegation and an end reach only runs of the same namespace, as the commands of
    /// other workers do: children, parents, and the receivers of signals.
    var runOfWorker: (id: RunID, epoch: Epoch)? {
        switch self {
        case .checkpoint(let checkpoint): (checkpoint.run, checkpoint.epoch)
        case .emittedBatch(let batch): (batch.run, batch.epoch)
        case .timerStart(let timer): (timer.run, timer.epoch)
        case .signalWait(let wait): (wait.run, wait.epoch)
        case .delegation(let delegation): (delegation.run, delegation.epoch)
        case .updateVerdict(let verdict): (verdict.run, verdict.epoch)
        case .stall(let stall): (stall.run, stall.epoch)
        // Only an operator terminates a run, and only the cluster's time ends one as timed out.
        case .end(let end): [.completed, .failed, .cancelled].contains(end.status) ? (end.run, end.epoch) : nil
        case .start, .timerFire, .ownerChange, .variablePut, .variableCompareAndSwap, .variableDelete, .settings,
            .execution:
            nil
        }
    }

    /// What the engine takes on trust from nodes. It stores these names without a look at their sizes.
    /// - Returns: why a worker may not propose the command, or nil.
    func problemOfWorker(_ limits: WorkflowLimits) -> String? {
        let names: [String]
        switch self {
        // Its event would not say that the attempts are used up, so only the replicas that have the run in memory would know.
        case .checkpoint(let step) where step.exhaustion != nil && !step.failure.isEmpty && step.begunCount == 0:
            return "the failure of a step's last attempt has no begun_count: give it one"
        case .checkpoint(let checkpoint): names = [checkpoint.undoneKey]
        case .delegation(let delegation):
            // The engine checks the key, and the id of a child is that.
            let id = delegation.workflowID.isExactly(delegation.key) || delegation.isSignal || delegation.isCancellation
            names = [delegation.type, delegation.taskQueue, delegation.runKey, id ? "" : delegation.workflowID]
        default: return nil
        }
        let byteCountMax = max(256, limits.identifierByteCountMax)
        return names.first { $0.utf8.count > byteCountMax }.map {
            "the name '\($0.shortened(to: 40))' has \($0.utf8.count) bytes; at most \(byteCountMax) are allowed: shorten it"
        }
    }
}

extension OpenSessionRequest {
    private static let secretByteCount = 32
    private static let leaseMillisecondsDefault: UInt32 = 4_000
    /// The shortest lease of a Swift worker.
    private static let workerLeaseMillisecondsMin: UInt32 = 1_000
    /// The longest lease of a Swift worker.
    private static let workerLeaseMillisecondsMax: UInt32 = 60_000

    fileprivate var lease: UInt32 { leaseMilliseconds == 0 ? Self.leaseMillisecondsDefault : leaseMilliseconds }

    func problem(_ limits: WorkflowLimits) -> String? {
        guard key.secret.count == Self.secretByteCount else {
            return "the worker's secret has \(key.secret.count) bytes, and needs \(Self.secretByteCount)"
        }
        func problem(_ subject: String, _ value: Int, from low: Int, to high: Int) -> String? {
            low <= value && value <= high ? nil : "\(subject) is \(value), and has to be from \(low) to \(high)"
        }
        let runCountLimit = WorkerSession.heldRunCountMax
        return problem(
            "the number of the worker's workflows", workflows.count, from: 1,
            to: WorkerRegistry.workerCodeCountPerNamespaceMax)
            ?? problem(
                "the worker's lease in milliseconds", Int(lease), from: Int(Self.workerLeaseMillisecondsMin),
                to: Int(Self.workerLeaseMillisecondsMax))
            ?? problem("the worker's limit of runs", Int(runCountMax), from: 1, to: runCountLimit)
            ?? problem("the number of the worker's runs", heldRunIDs.count, from: 0, to: 2 * runCountLimit)
            ?? workflows.lazy.compactMap { code in
                problem(
                    "the length of a workflow's name", code.type.utf8.count, from: 1, to: limits.identifierByteCountMax)
                    ?? problem(
                        "the version of workflow '\(code.type)'", Int(code.version), from: 1, to: Int(UInt32.max))
            }.first
    }
}

extension RegisteredWorker {
    /// Each text by which a Swift worker describes itself. A longer one is cut.
    private static let workerTextByteCountMax = 200

    init(_ request: OpenSessionRequest, digest: [UInt8], in namespace: Namespace.Number) {
        self.init(namespace: namespace, digest: digest, leaseMilliseconds: request.lease)
        identity = request.identity.shortened(to: Self.workerTextByteCountMax)
        host = request.host.shortened(to: Self.workerTextByteCountMax)
        processID = request.processID.shortened(to: Self.workerTextByteCountMax)
        sdk = request.sdk.shortened(to: Self.workerTextByteCountMax)
    }
}

extension ExecutionCommand.ReportTrouble {
    init(_ report: TroubleReport) {
        let trouble = Trouble(
            count: Int32(clamping: report.failureCount), isTimeout: report.isOverdue, failureType: report.errorType,
            message: report.message, step: report.step)
        self.init(
            run: report.runID.index, epoch: report.epoch, trouble: report.failureCount > 0 ? trouble.bounded : nil,
            position: report.position)
    }
}

extension WorkerSession {
    /// Lists of workers name so many of its workflows.
    private static let listedNameCount = 32

    /// What the worker of an SDK would report in its place, for `WorkerList`.
    func heartbeat(_ registry: WorkerRegistry, hasStopped: Bool, at milliseconds: Int64) -> [UInt8] {
        let names = Set(registry.codes(in: worker.namespace).filter { worker.has($0.number) }.map(\.type))
            .subtracting(WorkflowRegistry.builtInTypes).ordered()
        let app = WorkerApp(
            repeatMilliseconds: max(1_000, worker.leaseMilliseconds / 2),
            functions: names.prefix(Self.listedNameCount).map { $0.shortened(to: 200) },
            omittedNameCount: UInt32(max(0, names.count - Self.listedNameCount)))
        let heartbeat = Temporal.WorkerHeartbeat(
            workerInstanceKey: id.ownerName, workerIdentity: worker.identity,
            hostInfo: .init(hostName: worker.host, processID: worker.processID), taskQueue: Execution.functionQueue,
            sdkName: worker.sdk, status: hasStopped ? .shutdown : isStopping ? .shuttingDown : .running,
            startTime: .init(milliseconds: worker.registeredMilliseconds),
            heartbeatTime: .init(milliseconds: milliseconds),
            currentStickyCacheSize: Int32(clamping: held.count))
        return heartbeat.encoded() + WorkerHeartbeatExtension(app: app).encoded()
    }
}
