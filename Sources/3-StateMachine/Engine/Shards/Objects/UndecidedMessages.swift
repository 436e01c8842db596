import RaftoralEngineMessages

extension ObjectKeys {
    /// Whether the run has a message whose shard depends on the decision.
    func awaitsShards(for sender: Execution) -> Bool {
        guard engine.scope.isSpread, engine.scope.record.objectSupport == .undecided else { return false }
        return sender.outbox.messages.contains { message in
            guard case .workflow(let id)? = message.content.flatMap(sender.outbox.receiver(of:)) else { return false }
            return engine.scope.awaitsDecision(on: id, engine.rules)
        }
    }
}
