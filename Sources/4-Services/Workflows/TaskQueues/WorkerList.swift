import RaftoralBase
import RaftoralOperatorMessages
import RaftoralTemporalMessages
import RaftoralTransport

/// The last heartbeat of each worker, in the leader's memory. It is not replicated: workers report again within a minute.
package struct WorkerList {
    package struct Worker {
        package let heartbeat: Temporal.WorkerHeartbeat
        /// With the fields that this program does not know.
        package let info: Temporal.WorkerInfo
        let expires: Nanoseconds
    }

    private let limits: NodeLimits
    private struct Key: Hashable {
        let namespace: UInt32
        let instance: String
    }

    private var workers: [Key: Worker] = [:]

    init(limits: NodeLimits) { self.limits = limits }

    package mutating func record(_ encoded: [UInt8], in namespace: UInt32, now: Nanoseconds) throws(GRPCStatus) {
        guard encoded.count <= limits.workerHeartbeatByteCountMax else {
            throw GRPCStatus(
                .invalidArgument,
                "a worker's heartbeat has \(encoded.count) bytes; at most \(limits.workerHeartbeatByteCountMax) are allowed"
            )
        }
        guard let heartbeat = try? Temporal.WorkerHeartbeat(decoding: encoded), !heartbeat.workerInstanceKey.isEmpty
        else {
            throw GRPCStatus(.invalidArgument, "a worker's heartbeat is malformed or has no worker_instance_key")
        }
        let key = Key(namespace: namespace, instance: heartbeat.workerInstanceKey)
        workers[key] = nil
        if heartbeat.status == .shutdown { return }
        if workers.count >= limits.listedWorkerCountMax { workers = workers.filter { $0.value.expires > now } }
        guard workers.count < limits.listedWorkerCountMax else {
            throw GRPCStatus(
                .resourceExhausted,
                "\(workers.count) workers are listed already: this one gets tasks, but is not listed")
        }
        workers[key] = Worker(
            heartbeat: heartbeat, info: .init(workerHeartbeat: encoded),
            expires: now + .milliseconds(limits.listedWorkerMilliseconds))
    }

    /// The heartbeat that comes with the call of a worker that shuts down. The call succeeds without it, too.
    package mutating func recordLast(_ encoded: [UInt8], in namespace: UInt32, now: Nanoseconds) {
        try? record(encoded, in: namespace, now: now)
    }

    package func worker(_ key: String, in namespace: UInt32, now: Nanoseconds) -> Worker? {
        workers[Key(namespace: namespace, instance: key)].flatMap { $0.expires > now ? $0 : nil }
    }

    /// In the order of their keys.
    package func workers(after key: String, in namespace: UInt32, now: Nanoseconds) -> [Worker] {
        workers.keys.filter { $0.namespace == namespace && $0.instance > key }.map(\.instance).ordered().compactMap {
            worker($0, in: namespace, now: now)
        }
    }
}
