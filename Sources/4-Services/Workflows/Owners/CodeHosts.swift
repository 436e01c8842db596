import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralModel
import RaftoralRouter
import RaftoralRuntime

/// Which members and workers can execute a Swift workflow. It keeps this node's entry in the group's catalog up to date.
package final class CodeHosts {
    private let group: any Group
    private let machine: EngineMachine
    private let registry: WorkflowRegistry
    private let announcement: ExecutionCommand.AnnounceCode
    private var isAnnouncing = false
    private var startCount = 0

    init(_ group: any Group, _ machine: EngineMachine, registry: WorkflowRegistry) {
        self.group = group
        self.machine = machine
        self.registry = registry
        let workflows = registry.codes.map { RegisteredCode(type: $0.type, version: $0.version) }
        announcement = .init(owner: group.node.id, workflows: workflows)
    }

    private var catalog: CodeCatalog { machine.engine.catalog }
    private var workers: WorkerRegistry { machine.engine.workers }

    /// Whether the other members know what this node has.
    var isAnnounced: Bool { catalog.has(announcement) }

    /// A node that is alone has nobody to tell.
    func announce() {
        guard !isAnnouncing, !isAnnounced, group.members.count > 1 else { return }
        isAnnouncing = true
        group.propose(.announceCode(announcement)) { [self] _ in isAnnouncing = false }
    }

    func has(_ type: String, version: UInt32, on node: NodeID) -> Bool {
        if node == announcement.owner { return registry.contains(type, version: version) }
        return catalog.hosts(of: type, version: version)?.contains(node) == true
    }

    /// The members that have the code. Only the leader knows which of them are up, and leaves the others out.
    func members(with type: String, version: UInt32) -> [NodeID] {
        let timeout = Nanoseconds.milliseconds(group.node.limits.node.ownerFailureMilliseconds)
        return group.members.filter {
            has(type, version: version, on: $0) && (!group.isLeader || group.failureTime(of: $0) < timeout)
        }
    }

    /// Whether a worker of the namespace has the code, and has not ended.
    func workersHave(_ type: String, version: UInt32, in namespace: Namespace.Number) -> Bool {
        workers.code(of: type, version: version, in: namespace).map(workers.isServed) == true
    }

    /// That of this node, or else of a member or a worker, or else of any that the group has had.
    package func highestVersion(of type: String, in name: String) -> UInt32? {
        if let own = registry.highestVersion(of: type) { return own }
        let (ofNodes, members) = (catalog.versions(of: type), group.members)
        let ofWorkers = number(of: name).map { workers.versions(of: type, in: $0) } ?? []
        let present = [
            ofNodes.last { $0.hosts.contains(where: members.contains) }?.version,
            ofWorkers.last { workers.isServed($0.number) }?.version,
        ]
        return present.compactMap { $0 }.max()
            ?? [ofNodes.last?.version, ofWorkers.last?.version].compactMap { $0 }.max()
    }

    /// Whether a member or a worker of the namespace has ever had the code, by the entries that this node has applied.
    func knows(_ type: String, version: UInt32?, in name: String) -> Bool {
        guard let version else { return highestVersion(of: type, in: name) != nil }
        return registry.contains(type, version: version) || catalog.hosts(of: type, version: version) != nil
            || number(of: name).flatMap { workers.code(of: type, version: version, in: $0) } != nil
    }

    /// Who owns a run that this node starts. Nil: no member and no worker of the namespace has ever had the code.
    package func firstOwner(of type: String, version: UInt32, in name: String) -> RunOwner? {
        let own = RunOwner(node: group.node.id, incarnation: group.node.incarnation)
        if registry.contains(type, version: version) { return own }
        let (queue, code) = (
            RunOwner(node: .anyWorker, incarnation: 0),
            number(of: name).flatMap { workers.code(of: type, version: version, in: $0) }
        )
        if let code, workers.isServed(code) { return queue }
        guard catalog.hosts(of: type, version: version) != nil else { return code == nil ? nil : queue }
        let hosts = members(with: type, version: version)
        startCount &+= 1
        // The other node claims the run for its present incarnation itself.
        return hosts.isEmpty ? own : RunOwner(node: hosts[startCount % hosts.count], incarnation: 0)
    }

    /// Why the start of a type that no host has ever had is refused.
    package func refusal(of type: String, version: UInt32?, in name: String) -> String {
        "workflow type '\(type)'\(version.map { " version \($0)" } ?? "") is not registered in the namespace '\(name)': "
            + "start a Swift worker of that namespace, or a node, that has it. Registered are: \(knownTypes(in: name))"
    }

    private func knownTypes(in name: String) -> String {
        let ofWorkers = number(of: name).map { workers.codes(in: $0).map(\.type) } ?? []
        return Set(registry.types + catalog.all.map(\.type) + ofWorkers).subtracting(WorkflowRegistry.builtInTypes)
            .ordered().joined(separator: ", ")
    }

    private func number(of name: String) -> Namespace.Number? { machine.engine.namespaces[name]?.number }
}

extension Workflows {
    /// Runs `body` once this node can tell whether a Swift workflow is registered. A node that has just joined, restarted or lost its
    /// leader may lack the entry of the registration, so it catches up before it calls a type unknown. If it cannot, the call fails
    /// with a status that clients retry.
    package func lookUpCode(
        of type: String, version: UInt32?, in namespace: String, for call: any ServiceCall,
        then body: @escaping () -> Void
    ) {
        hosts.knows(type, version: version, in: namespace) ? body() : read(for: call) { _ in body() }
    }
}
