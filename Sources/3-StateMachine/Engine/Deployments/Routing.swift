import RaftoralBase
import RaftoralTemporalMessages

/// A version of a worker deployment, written `deployment.build`. The name of a deployment has no dot.
package struct WorkerVersion: Hashable, Comparable, Sendable {
    /// Empty for workers without a version.
    package let text: String

    package static let unversioned = WorkerVersion("")
    /// What Temporal's API writes for workers without a version.
    package static let unversionedText = "__unversioned__"

    package init(_ text: String) { self.text = text }

    /// An empty build id stands for workers without a version.
    package init(deployment: String, build: String) { text = build.isEmpty ? "" : deployment + "." + build }

    package init(_ version: Temporal.WorkerDeploymentVersion?) {
        self.init(deployment: version?.deploymentName ?? "", build: version?.buildID ?? "")
    }

    /// - Parameter options: `temporal.api.deployment.v1.WorkerDeploymentOptions`
    package init(options: [UInt8]) {
        let options = options.isEmpty ? nil : try? Temporal.WorkerDeploymentOptions(decoding: options)
        guard let options, options.workerVersioningMode == .versioned else {
            self = .unversioned
            return
        }
        self.init(deployment: options.deploymentName, build: options.buildID)
    }

    package var isUnversioned: Bool { text.isEmpty }
    package var deployment: String { String(decoding: text.utf8.prefix { $0 != Self.dot }, as: UTF8.self) }
    package var build: String { String(decoding: text.utf8.drop { $0 != Self.dot }.dropFirst(), as: UTF8.self) }
    /// As search attributes and messages have it.
    package var label: String { isUnversioned ? "" : deployment + ":" + build }
    /// As the older fields of Temporal's API have it.
    package var legacyText: String { isUnversioned ? Self.unversionedText : text }

    package var message: Temporal.WorkerDeploymentVersion? {
        isUnversioned ? nil : .init(buildID: build, deploymentName: deployment)
    }

    private static let dot = UInt8(ascii: ".")

    package static func == (one: Self, other: Self) -> Bool {
        one.text.isEmpty ? other.text.isEmpty : one.text.isExactly(other.text)
    }

    package static func < (one: Self, other: Self) -> Bool { UTF8Key(one.text) < UTF8Key(other.text) }

    package func hash(into hasher: inout Hasher) { if !isUnversioned { UTF8Key(text).hash(into: &hasher) } }
}

/// What a task brings to the choice of its version. It follows from its run alone, so the store keeps it with the task.
package struct TaskRoute: Hashable, Sendable {
    /// A ramp of p percent takes the first p hundredths of these.
    package static let bucketCount: Int32 = 10_000
    /// Any ramp takes it, also one of 0 percent.
    static let rampingBucket: Int32 = -1

    package var pin: WorkerVersion
    package var bucket: Int32

    package init(pin: WorkerVersion = .unversioned, bucket: Int32 = 0) { (self.pin, self.bucket) = (pin, bucket) }

    package init(hash: UInt64) { self.init(bucket: Int32(hash % UInt64(Self.bucketCount))) }

    /// Of a run that is yet to begin.
    package init(workflowID: String, in namespace: String) {
        self.init(hash: StableHash.workflow(workflowID, in: namespace))
    }
}

/// Which version gets the tasks of one queue.
package struct QueueRouting: Equatable, Sendable {
    /// The versions that have the queue, in order.
    package var members: [WorkerVersion] = []
    package var current = WorkerVersion.unversioned
    /// Nil: there is no ramp.
    package var ramping: WorkerVersion?
    package var percentage: Float = 0
    package var changedMilliseconds: Int64 = 0

    package init() {}

    /// Lower buckets go to the ramping version.
    private var rampEnd: Int32 {
        guard ramping != nil else { return TaskRoute.rampingBucket }
        let end = Int32(saturating: Double((percentage / 100 * Float(TaskRoute.bucketCount)).rounded()))
        return min(max(end, 0), TaskRoute.bucketCount)
    }

    /// The version for a task that is not pinned.
    package func target(of bucket: Int32) -> WorkerVersion { bucket < rampEnd ? ramping ?? current : current }

    /// The buckets whose target it is.
    package func buckets(of version: WorkerVersion) -> Range<Int32> {
        let first = version == ramping ? TaskRoute.rampingBucket : rampEnd
        return first..<(version == current ? TaskRoute.bucketCount : rampEnd)
    }

    /// The pin of a run holds for its workflow tasks always, and for other tasks on the queues of that version.
    package func version(for route: TaskRoute, in type: Temporal.TaskQueueType) -> WorkerVersion {
        !route.pin.isUnversioned && (type == .workflow || members.contains(route.pin))
            ? route.pin : target(of: route.bucket)
    }
}

extension Namespace {
    /// Nil: no version has the queue.
    package func routing(of queue: String, _ type: Temporal.TaskQueueType) -> QueueRouting? {
        deployments?.routings[.init(queue, type)]
    }

    /// The version whose workers get the task.
    package func version(for route: TaskRoute, on queue: String, _ type: Temporal.TaskQueueType) -> WorkerVersion {
        routing(of: queue, type)?.version(for: route, in: type) ?? (type == .workflow ? route.pin : .unversioned)
    }

    package func has(_ queue: String, _ type: Temporal.TaskQueueType, in version: WorkerVersion) -> Bool {
        routing(of: queue, type)?.members.contains(version) == true
    }
}

extension Validation {
    package static func deployment(_ name: String) -> String? {
        if name.isEmpty { return "the name of the worker deployment is not set on request" }
        if name.utf8.contains(where: ".:".utf8.contains) {
            return "worker deployment name cannot contain '.' or ':': choose another name than '\(name)'"
        }
        if name.utf8.starts(with: "__".utf8) { return "WorkerDeploymentName cannot start with '__'" }
        return self.name(name, "WorkerDeploymentName")
    }

    package static func version(deployment: String, build: String) -> String? {
        if let problem = self.deployment(deployment) { return problem }
        if build.isEmpty { return "Deployment name and build id must be set together." }
        return build.utf8.starts(with: "__".utf8) ? "BuildID cannot start with '__'" : name(build, "BuildID")
    }

    package static func version(_ version: Temporal.WorkerDeploymentVersion?) -> String? {
        self.version(deployment: version?.deploymentName ?? "", build: version?.buildID ?? "")
    }
}
