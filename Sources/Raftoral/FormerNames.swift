import Logging
import RaftoralBase
import RaftoralCluster
import RaftoralNode
import RaftoralReactor
import RaftoralRuntime

// Names of release 0.1.0, for programs that were written against it.

@available(*, deprecated, renamed: "Environment")
public typealias Seams = Environment

@available(*, deprecated, renamed: "PeerAddress")
public typealias NodeConfig = PeerAddress

extension EventLoop {
    @available(*, deprecated, renamed: "environment(disk:randomSeed:)")
    public func seams(disk: any Disk, randomSeed: UInt64) -> Environment {
        environment(disk: disk, randomSeed: randomSeed)
    }
}

extension Node {
    @available(*, deprecated, renamed: "start(_:environment:registry:logger:report:)")
    public static func start(
        _ configuration: NodeConfiguration, seams: Environment, registry: WorkflowRegistry, logger: Logger,
        report: @escaping (StartEvent) -> Void = { _ in }
    ) async throws(NodeError) -> Node {
        try await start(configuration, environment: seams, registry: registry, logger: logger, report: report)
    }
}
