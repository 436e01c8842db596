import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

/// All that a namespace has besides its runs, as Temporal's public API shows it. `apply` can be repeated.
package struct NamespaceSettings {
    /// The schedules, or the worker deployments, that an import or an export reads.
    static let listedCountMax = 500_000
    /// The descriptions of all schedules that an import or an export reads.
    static let scheduleByteCountMax = 512 << 20
    /// The newest runs in which an import looks for search attributes, if the source does not list them.
    static let sampledRunCountMax = 10_000

    var namespace = Temporal.DescribeNamespaceResponse()
    var attributes: [String: Temporal.IndexedValueType] = [:]
    var deployments = DeploymentSettings()
    var queues: [Temporal.UpdateTaskQueueConfigRequest] = []
    package internal(set) var schedules: [SourceSchedule] = []
    package internal(set) var warnings: [String] = []
    /// Files may be old, so they only add what the target lacks.
    package var isFromFile = false
    /// The schedules are to continue on the target, also one that has moved away from there before.
    var isMove = false
    /// The target's retention, description and data stay as they are.
    var leavesNamespace = false

    package var retentionMilliseconds: Int64 { namespace.retentionMilliseconds }

    // MARK: - Reading

    package static func read(from source: any NamespaceClient, _ context: TransferContext) async throws -> Self {
        var settings = Self()
        settings.namespace = try await source.call(Temporal.DescribeNamespaceRequest(namespace: source.namespace))
        if settings.namespace.config?.historyArchivalState == .enabled {
            settings.warnings.append("the source archives histories: neither that setting nor the archive moves")
        }
        try await settings.readAttributes(from: source)
        do { settings.deployments = try await DeploymentSettings.read(from: source, context) } catch {
            try settings.omit("worker deployments", after: error)
        }
        do { settings.schedules = try await SourceSchedule.all(on: source, context) } catch {
            try settings.omit("schedules", after: error)
        }
        return settings
    }

    /// Old servers lack some calls, and others deny those of a feature that is switched off.
    private mutating func omit(_ things: String, after error: any Error) throws {
        guard error.callCode != .unimplemented else { return }
        guard error.callCode == .permissionDenied else { throw error }
        warnings.append("the source denies access to its \(things), so none of them moves")
    }

    /// Temporal Cloud has no operator service. The values of search attributes name their types, though.
    private mutating func readAttributes(from source: any NamespaceClient) async throws {
        let list = Temporal.ListSearchAttributesRequest(namespace: source.namespace)
        if let listed = try await source.call(list, tolerating: [.unimplemented, .permissionDenied, .unauthenticated]) {
            attributes = listed.customAttributes
            return
        }
        var request = Temporal.ListWorkflowExecutionsRequest(namespace: source.namespace, pageSize: 1_000)
        for _ in 0..<Self.sampledRunCountMax / 1_000 {
            let page = try await source.call(request)
            for run in page.executions {
                let fields = try Temporal.SearchAttributes(decoding: run.searchAttributes).indexedFields
                attributes.merge(fields.compactMapValues(\.statedType)) { newer, _ in newer }
            }
            request.nextPageToken = page.nextPageToken
            if page.nextPageToken.isEmpty { break }
        }
        attributes = attributes.filter { !$0.key.hasPrefix("Temporal") }
        warnings.append(
            "the source does not list its search attributes, so those of its newest \(Self.sampledRunCountMax) runs are "
                + "registered: add others with 'temporal operator search-attribute create'")
    }

    /// Keeps the schedules of which the query selects every run.
    package mutating func select(query: String, on target: any NamespaceClient, _ context: TransferContext) async throws
    {
        guard !query.isEmpty else { return }
        let checks = try await context.map(schedules) { try await $0.check(query: query, on: target) }
        schedules = zip(schedules, checks).filter { $0.1.isSelected }.map { $0.0 }
        guard schedules.count < checks.count else { return }
        warnings.append(
            "schedules that stay on the source, and start their runs there: \(checks.count - schedules.count). A query "
                + "selects a schedule by WorkflowType, TaskQueue or TemporalScheduledById")
    }

    // MARK: - The target

    /// Says why the settings could not move. It only reads.
    package func obstacles(on target: any NamespaceClient, _ context: TransferContext) async throws -> [String] {
        var found = deployments.obstacles
        if let present = try await target.describeNamespace() {
            if present.namespaceInfo?.state == .deprecated {
                found.append("namespace '\(target.namespace)' is deprecated here: import into another one")
            }
            found += try await differingAttributes(on: target).compactMap { name, type in
                type.map { "search attribute '\(name)' has another type here, \($0.title): remove it here" }
            }
        }
        let problems = try await context.map(schedules) { schedule -> String? in
            guard let present = try await SourceSchedule.read(schedule.id, on: target) else {
                let problem = try await schedule.check(query: "", on: target).problem
                return problem.isEmpty ? nil : "schedule '\(schedule.id)' must be changed on the source: \(problem)"
            }
            if isMove, schedule.hasMoved, !present.isWaiting, !present.hasMoved {
                return "schedule '\(schedule.id)' exists here, too: delete it here"
            }
            return present.isWaiting || schedule.state.paused || isFromFile
                ? nil : "schedule '\(schedule.id)' exists here, too: delete it here, or pause it on the source"
        }
        return found + problems.compactMap { $0 }
    }

    /// Schedules arrive paused. `ScheduleMove` resumes them.
    package func apply(to target: any NamespaceClient, _ context: TransferContext) async throws {
        if !leavesNamespace { try await applyNamespace(to: target, context) }
        for (name, type) in try await differingAttributes(on: target) where type == nil {
            try await target.call(
                Temporal.AddSearchAttributesRequest(
                    searchAttributes: attributes.filter { $0.key == name }, namespace: target.namespace))
        }
        try await deployments.apply(to: target, context)
        try await applyQueues(to: target, context)
        try await context.each(schedules, showing: "Copying schedules") { schedule in
            if isMove, try await SourceSchedule.read(schedule.id, on: target)?.hasMoved == true {
                try await target.call(
                    Temporal.DeleteScheduleRequest(namespace: target.namespace, scheduleID: schedule.id),
                    tolerating: [.notFound])
            }
            try await target.call(
                Temporal.CreateScheduleRequest(
                    namespace: target.namespace, scheduleID: schedule.id, schedule: schedule.waitingCopy,
                    memo: schedule.description.memo, searchAttributes: schedule.ownAttributes),
                tolerating: [.alreadyExists])
        }
    }

    /// A namespace that exists keeps what it has. Its retention never falls, because that would delete its runs.
    func applyNamespace(to target: any NamespaceClient, _ context: TransferContext) async throws {
        let (info, retention) = (namespace.namespaceInfo ?? .init(), namespace.config?.workflowExecutionRetentionTtl)
        guard let present = try await target.describeNamespace() else {
            try await target.call(
                Temporal.RegisterNamespaceRequest(
                    namespace: target.namespace, description: info.description, ownerEmail: info.ownerEmail,
                    workflowExecutionRetentionPeriod: retention, data: info.data), tolerating: [.alreadyExists])
            return
        }
        let (own, isShorter) = (present.namespaceInfo ?? .init(), present.retentionMilliseconds < retentionMilliseconds)
        if isShorter {
            context.reporter.warn(
                "namespace '\(target.namespace)' has a shorter retention than the source: "
                    + (isFromFile ? "older runs are left out" : "raising it"))
        }
        let added = Temporal.UpdateNamespaceInfo(
            description: own.description.isEmpty ? info.description : "",
            ownerEmail: own.ownerEmail.isEmpty ? info.ownerEmail : "",
            data: info.data.filter { own.data[$0.key] == nil })
        guard !isFromFile, isShorter || added != Temporal.UpdateNamespaceInfo() else { return }
        try await target.call(
            Temporal.UpdateNamespaceRequest(
                namespace: target.namespace, updateInfo: added,
                config: .init(workflowExecutionRetentionTtl: isShorter ? retention : nil)))
    }

    /// Says what the target lacks after the import.
    package func differences(on target: any NamespaceClient) async throws -> [String] {
        var found = try await differingAttributes(on: target).map {
            "search attribute '\($0.name)' is missing here, or has another type"
        }
        found += try await deployments.differences(on: target) + differingQueues(on: target)
        for schedule in schedules where !isFromFile {
            let copy = try await SourceSchedule.read(schedule.id, on: target)
            if copy?.isWaiting != false {
                found.append(
                    "schedule '\(schedule.id)' has not moved: repeat the import, or delete it here if the source has deleted it"
                )
            }
        }
        return found
    }

    /// Each comes with its type on the target.
    func differingAttributes(on target: any NamespaceClient) async throws
        -> [(name: String, type: Temporal.IndexedValueType?)]
    {
        let present = try await target.call(Temporal.ListSearchAttributesRequest(namespace: target.namespace))
        return attributes.keys.ordered()
            .filter { present.systemAttributes[$0] == nil && present.customAttributes[$0] != attributes[$0] }
            .map { ($0, present.customAttributes[$0]) }
    }
}

extension Temporal.DescribeNamespaceResponse {
    fileprivate var retentionMilliseconds: Int64 { config?.workflowExecutionRetentionTtl?.milliseconds ?? 0 }
}

extension NamespaceClient {
    fileprivate func describeNamespace() async throws -> Temporal.DescribeNamespaceResponse? {
        try await call(Temporal.DescribeNamespaceRequest(namespace: namespace), tolerating: [.notFound])
    }

    /// Collects the names in a list. `page` returns those of one page, and the next token.
    func names(of things: String, _ page: ([UInt8]) async throws -> ([String], [UInt8])) async throws -> [String] {
        var (all, seen): ([String], Set<UTF8Key>) = ([], [])
        var count = 0
        try await pages { token in
            let (names, next) = try await page(token)
            all += names.filter { seen.insert(UTF8Key($0)).inserted }
            count += max(1, names.count)
            guard count <= NamespaceSettings.listedCountMax else {
                throw TransferFailure(
                    "namespace '\(namespace)' has more than \(NamespaceSettings.listedCountMax) \(things): delete some")
            }
            return next
        }
        return all
    }
}
