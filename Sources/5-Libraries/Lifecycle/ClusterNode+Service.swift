#if Lifecycle
import Raftoral
@_exported import RaftoralWorkerLifecycle
import ServiceLifecycle

/// A graceful shutdown of the group has the node leave in order: it transfers its leadership, and calls under way finish.
extension ClusterNode: Service {
    public func run() async throws {
        try await withGracefulShutdownHandler {
            try await serve()
        } onGracefulShutdown: {
            self.stop()
        }
    }
}
#endif
