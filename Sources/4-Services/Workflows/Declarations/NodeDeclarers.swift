import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralMessages
import RaftoralModel
import RaftoralRouter
import RaftoralRuntime
import RaftoralTransport

/// Declares the limits, rates and schedules of this node's own Swift workflows.
///
/// A node executes runs of all namespaces. It declares its limits and rates in each one in which it starts or executes a run, and its
/// schedules only in the default one.
package final class NodeDeclarers: GroupService {
    private let node: NodeContext
    private let machine: EngineMachine
    private let registry: WorkflowRegistry
    private let hasLimits: Bool
    weak var router: Router?
    /// A run that was barred may execute now.
    var onRelease: () -> Void = {}
    private var declarers: [String: Declarer] = [:]
    /// The starts that wait for the limits, by namespace. They wait only as long as `Declarer.admitsRuns` takes.
    private var waiting: [String: [() -> Void]] = [:]
    private var isStopped = false

    /// Nil if the app has no name, and so declares nothing.
    init?(_ node: NodeContext, _ machine: EngineMachine, _ registry: WorkflowRegistry) {
        guard registry.app != nil else { return nil }
        self.node = node
        self.machine = machine
        self.registry = registry
        hasLimits = registry.hasLimits
    }

    /// Nil after the node's stop.
    package var ofDefaultNamespace: Declarer? { declarer(in: defaultNamespace) }

    /// Whether the run has to wait until its namespace has the limits.
    func bars(_ run: WorkflowRun) -> Bool {
        machine.engine.cache[run.id.index].map { lacksLimits(for: run.type, in: $0.namespaceName) } ?? false
    }

    /// Returns true, and calls `again` later, if a run that starts now would pass its limit.
    func delaysStart(of type: String, in namespace: String, again: @escaping () -> Void) -> Bool {
        guard let name = machine.engine.namespaces[namespace]?.name, lacksLimits(for: type, in: name) else {
            return false
        }
        waiting[name, default: []].append(again)
        return true
    }

    private func lacksLimits(for type: String, in namespace: String) -> Bool {
        registry.highestVersion(of: type) != nil && declarer(in: namespace)?.admitsRuns == false && hasLimits
    }

    private func declarer(in name: String) -> Declarer? {
        guard declarers[name] == nil, !isStopped else { return declarers[name] }
        let declarer = Declarer(
            registry, in: name, withSchedules: name == defaultNamespace, identity: "node \(node.id)",
            key: "node \(node.id)", clock: node.clock, log: node.log
        ) { [weak self] request, completion in
            _ = self?.router?.call(request, timeout: Declarer.timeout) { result in
                completion(result.mapError { Declarer.Failure($0.message, isPassing: !$0.refusesDeclarations) })
            }
        }
        declarer?.onAdmission = { [weak self] in self?.release(name) }
        declarer?.start()
        declarers[name] = declarer
        return declarer
    }

    private func release(_ namespace: String) {
        for start in waiting.removeValue(forKey: namespace) ?? [] { start() }
        onRelease()
    }

    package func reconcile(now _: Nanoseconds) {
        _ = ofDefaultNamespace
        for (name, declarer) in declarers.ordered(by: { $0.key < $1.key })
        where name != defaultNamespace && declarer.admitsRuns && machine.engine.namespaces[name] == nil {
            declarers.removeValue(forKey: name)?.stop()
        }
    }

    package func stop() {
        isStopped = true
        for declarer in declarers.values { declarer.stop() }
        declarers = [:]
        for name in waiting.keys.ordered() { release(name) }
    }
}

extension GRPCStatus {
    /// A cluster that is being upgraded takes them soon.
    fileprivate var refusesDeclarations: Bool {
        code == .invalidArgument || code == .failedPrecondition || code == .notFound
    }
}
