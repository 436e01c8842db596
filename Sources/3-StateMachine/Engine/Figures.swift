extension ExecutionMachine {
    /// Computes the derived figures again, and describes one that differs from what the machine keeps. It is nil if all agree.
    /// The simulator asks after each entry. A node never does, because this reads the whole state in memory.
    package func inconsistency() -> String? {
        for component in components {
            if let problem = component.inconsistency(in: self) { return problem }
        }
        return runInconsistency()
    }
}
