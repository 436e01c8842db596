import RaftoralCluster
import RaftoralEngine
import RaftoralMessages
import RaftoralModel
@_spi(Simulation) import RaftoralNode
import RaftoralEngineMessages

extension Simulation {
    /// Gives the node its time zones. If the options ask for it, the node also reports its commands, or gets an injected bug.
    func probe(_ node: Node) {
        node.useZoneFiles(CalendarExercise.zoneFile)
        if options.bugs.contains(.forgetsRestores) { node.workflows.engine.rewoundIndex = 0 }
        guard options.recordsCommands || options.distortion != nil else { return }
        node.install(
            .init(
                distort: options.distortion ?? { $0 },
                didApply: { [weak self] command, result in
                    switch result {
                    case .refused, .duplicate: break
                    default: self?.record(command, of: "WorkflowCommand")
                    }
                },
                didApplyExecution: { [weak self] command, result in
                    switch result {
                    case .refused, .duplicate: break
                    default: self?.record(command)
                    }
                }))
    }

    /// The engine never sees these entries, so they are taken from the applied log.
    func recordFenceEntries() {
        for entry in checker.entries where entry.kind == .normal {
            guard let envelope = try? ProposalEnvelope(decoding: entry.data), let content = FenceEntry(envelope.payload)
            else { continue }
            record(content, of: "FenceEntry")
        }
    }

    /// Records the commands that the hand-outs of waiting tasks have joined.
    func recordJoinedHandOuts() {
        for entry in checker.entries where entry.kind == .normal {
            guard let envelope = try? ProposalEnvelope(decoding: entry.data),
                case .execution(let input)? = envelope.payload.withUnsafeBytes({ try? Command(decoding: $0) }),
                input.offers.compactMap({ try? TaskOffer(decoding: $0) }).contains(where: { $0.run > 0 }),
                let command = try? ExecutionCommand(decoding: input.command)
            else { continue }
            record(command, of: "HandOutWith")
        }
    }

    private func record(_ command: ExecutionCommand) {
        // This command of the outer kind carries every command of the inner kind.
        statistics.acceptedCommands.insert("WorkflowCommand.execution")
        record(command, of: "ExecutionCommand")
        guard case .completeWorkflowTask(let completion) = command else { return }
        for attributes in completion.request.commands.compactMap(\.attributes) { record(attributes, of: "Command") }
    }

    private func record(_ command: some Sendable, of message: String) {
        guard let name = Mirror(reflecting: command).children.first?.label else { return }
        statistics.acceptedCommands.insert("\(message).\(name)")
    }
}
