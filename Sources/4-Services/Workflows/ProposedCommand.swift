import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralProtobuf

/// A command of this node on its way through the log, and then its result.
final class ProposedCommand {
    indirect enum Content: Equatable {
        /// Of Raftoral's own API, or of a Swift workflow.
        case own(Command)
        case execution(ExecutionCommand, offers: [TaskOffer], namespace: String, principal: [UInt8] = [])
    }

    /// Saves this node's machine from decoding the entry, which is a tenth of all work. Nil when a text may have a NUL, which the
    /// log does not carry.
    private(set) var content: Content?
    var commandResult: CommandResult?
    var executionResult: ExecutionResult?

    /// Hears the outcome for the hand-outs that have joined the entry.
    fileprivate var onOutcome: ((CommandError?) -> Void)?

    init(_ content: Content?) { self.content = content }

    var takesHandOuts: Bool {
        guard onOutcome == nil, case .execution(let command, _, _, _)? = content else { return false }
        return command.traits.contains(.isFrequent)
    }

    /// Adds offers that name waiting tasks, and returns the new payload. Precondition: `takesHandOuts`.
    func add(_ handOuts: [TaskOffer], onOutcome: @escaping (CommandError?) -> Void) -> [UInt8] {
        guard case .execution(let command, let own, let namespace, let principal)? = content else {
            invariantBroken("only a command of the engine takes hand-outs")
        }
        let offers = own + handOuts
        content = .execution(command, offers: offers, namespace: namespace, principal: principal)
        self.onOutcome = onOutcome
        return Self.payload(command, offers: offers, in: namespace, by: principal)
    }

    /// Encodes `Command.execution` in one pass over the payloads.
    static func payload(
        _ command: ExecutionCommand, offers: [TaskOffer], in namespace: String, by principal: [UInt8]
    ) -> [UInt8] {
        FieldWriter.encode { writer in
            writer.field(CommandField.execution) { input in
                if !principal.isEmpty { input.bytes(ExecutionInputField.principal, principal) }
                if !namespace.isEmpty { input.text(ExecutionInputField.namespace, namespace) }
                for offer in offers.reversed() { input.field(ExecutionInputField.offers) { offer.write(to: &$0) } }
                input.field(ExecutionInputField.command) { command.write(to: &$0) }
            }
        }
    }
}

extension ProposedCommand.Content {
    init?(_ payload: ArraySlice<UInt8>) {
        guard let command = payload.withUnsafeBytes({ try? Command(decoding: $0) }) else { return nil }
        guard case .execution(let input) = command else {
            self = .own(command)
            return
        }
        guard let inner = try? ExecutionCommand(stored: input.command) else { return nil }
        self = .execution(
            inner, offers: input.offers.compactMap { try? TaskOffer(decoding: $0) }, namespace: input.namespace,
            principal: input.principal)
    }
}

extension Group {
    func propose(_ command: Command, completion: @escaping (Result<CommandResult, CommandError>) -> Void) {
        let proposal = ProposedCommand(command.isFreeOfNUL ? .own(command) : nil)
        replicate(command.encoded(), proposal, byteCountMax: node.limits.node.commandByteCountMax) { outcome in
            // A peer may send a command of the engine within one of this kind.
            let result = proposal.commandResult ?? proposal.executionResult.map { _ in .recorded }
            completion(outcome.flatMap { result.map { .success($0) } ?? .failure(.unreadable) })
        }
    }

    /// Precondition: no text of the command has a NUL.
    package func propose(
        _ command: ExecutionCommand, offers: [TaskOffer] = [], in namespace: String = "", by principal: [UInt8] = [],
        completion: @escaping (Result<ExecutionResult, CommandError>) -> Void
    ) {
        let namespace = namespace == defaultNamespace ? "" : namespace
        let proposal = ProposedCommand(.execution(command, offers: offers, namespace: namespace, principal: principal))
        let payload = ProposedCommand.payload(command, offers: offers, in: namespace, by: principal)
        let byteCountMax = max(node.limits.largeMessageByteCountMax, node.limits.node.commandByteCountMax)
        replicate(payload, proposal, byteCountMax: byteCountMax) { outcome in
            let result: Result<ExecutionResult, CommandError> = outcome.flatMap {
                if let result = proposal.executionResult.take() { .success(result) } else { .failure(.unreadable) }
            }
            proposal.onOutcome.take()?(result.commandError)
            completion(result)
        }
    }
}

extension Result where Success == ExecutionResult, Failure == CommandError {
    var commandError: CommandError? { if case .failure(let error) = self { error } else { nil } }
}

extension Command {
    /// Checked for the frequent commands only.
    fileprivate var isFreeOfNUL: Bool {
        switch self {
        case .checkpoint: true
        case .variablePut(let put): !put.key.hasNUL && !put.requestID.hasNUL
        case .start, .timerStart, .timerFire, .signalWait, .delegation, .updateVerdict, .end, .ownerChange, .stall,
            .emittedBatch, .variableCompareAndSwap, .variableDelete, .settings, .execution:
            false
        }
    }
}
