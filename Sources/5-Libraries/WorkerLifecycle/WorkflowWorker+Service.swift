#if Lifecycle
import RaftoralWorker
import ServiceLifecycle

/// A graceful shutdown of the group lets open steps finish, and has the worker hand its runs on.
extension WorkflowWorker: Service {
    public func run() async throws {
        try await withGracefulShutdownHandler {
            try await serve()
        } onGracefulShutdown: {
            self.stop()
        }
    }
}
#endif
