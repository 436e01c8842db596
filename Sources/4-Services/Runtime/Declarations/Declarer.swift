import RaftoralBase
import RaftoralCoreMessages
import RaftoralTelemetry

/// Tells one namespace the limits, rates and schedules of a node's or a worker's app, for as long as that serves. The cluster decides
/// what changes. Confined to the loop.
///
/// The first call only adds the missing limits and rates, and returns when all shards have them. The following calls have all
/// declarations, and give the host its say in changes and removals. The host begins no run before the second answer.
package final class Declarer {
    package struct Failure: Error {
        package let message: String
        /// The cluster has not judged the declarations.
        package let isPassing: Bool

        package init(_ message: String, isPassing: Bool) {
            self.message = message
            self.isPassing = isPassing
        }
    }

    /// Makes the call, and calls back on the loop.
    package typealias Send = (DeclareRequest, @escaping (Result<DeclareResponse, Failure>) -> Void) -> Void

    /// A node or a worker that cannot tell the cluster its limits begins runs after this time. The limits usually exist, and the
    /// groups that are up must not wait for one that is down.
    static let undeclaredSecondsMax: UInt64 = 10
    /// The deadline of each call.
    package static let timeout = Nanoseconds.seconds(5)
    private static let retryPause = Nanoseconds.milliseconds(500)
    /// A role may be granted, or a namespace get room.
    private static let refusedPause = Nanoseconds.seconds(5)

    private let request: DeclareRequest
    private let clock: any Clock
    private let log: RateLimitedLogger
    private let send: Send
    private var timer: (any ScheduledTimer)?
    private var isStopped = false
    private var onlyAdds: Bool
    private var startedAt: Nanoseconds = 0
    private var differences: Set<String> = []

    /// Runs may begin: the cluster has the declarations, has refused them, or does not answer.
    package private(set) var admitsRuns: Bool
    /// Why the cluster has refused the last call.
    package private(set) var refusal: String?
    /// Called when `admitsRuns` becomes true.
    package var onAdmission: () -> Void = {}

    /// Nil if the app has no name, and so declares nothing.
    /// - Parameters:
    ///   - identity: names the host for people.
    ///   - key: tells it from all other hosts.
    package init?(
        _ registry: WorkflowRegistry, in namespace: String, withSchedules: Bool = true, identity: String, key: String,
        clock: any Clock, log: RateLimitedLogger, send: @escaping Send
    ) {
        guard let app = registry.app else { return nil }
        // With the prefix, a namesake of this app in another language does not remove what it declares.
        request = DeclareRequest(
            namespace: namespace, app: SDKName.reservedPrefix + app, identity: identity, workerKey: key,
            limits: registry.declarations.limits,
            swiftSchedules: withSchedules ? registry.declarations.schedules : [])
        self.clock = clock
        self.log = log
        self.send = send
        onlyAdds = !request.limits.isEmpty
        admitsRuns = request.limits.isEmpty && request.swiftSchedules.isEmpty
    }

    package func start() {
        startedAt = clock.now
        call(after: 0)
    }

    package func stop() {
        isStopped = true
        timer.take()?.cancel()
    }

    private func call(after pause: Nanoseconds) {
        timer = clock.schedule(after: pause) { [weak self] in
            guard let self else { return }
            let adding = DeclareRequest(namespace: request.namespace, app: request.app, limits: request.limits)
            send(onlyAdds ? adding : request) { [weak self] result in
                guard let self, !isStopped else { return }
                let hadAdmitted = admitsRuns
                call(after: take(result))
                if admitsRuns, !hadAdmitted { onAdmission() }
            }
        }
    }

    /// Returns the time until the next call.
    private func take(_ result: Result<DeclareResponse, Failure>) -> Nanoseconds {
        switch result {
        case .success(let response):
            for change in response.changes { note(.info, "the cluster follows the code of this app", change) }
            refusal = nil
            guard !onlyAdds else {
                onlyAdds = false
                return 0
            }
            admitsRuns = true
            for difference in response.differences where !differences.contains(difference) {
                note(.warning, "the cluster differs from the code of this app", difference)
            }
            differences = Set(response.differences)
            return max(Self.retryPause, .milliseconds(UInt64(response.repeatMilliseconds)))
        case .failure(let failure) where failure.isPassing:
            if !admitsRuns, clock.now >= startedAt + .seconds(Self.undeclaredSecondsMax) {
                note(.warning, "runs begin although the cluster may lack the declarations of this app", failure.message)
                admitsRuns = true
                onlyAdds = false
            }
            return Self.retryPause
        case .failure(let failure):
            if refusal != failure.message {
                note(.error, "the cluster refuses the declarations of this app", failure.message)
            }
            refusal = failure.message
            admitsRuns = true
            return Self.refusedPause
        }
    }

    private func note(_ level: RaftoralLogger.Level, _ message: StaticString, _ detail: String) {
        log(level, message, ["app": request.app, "namespace": request.namespace, "detail": detail])
    }
}
