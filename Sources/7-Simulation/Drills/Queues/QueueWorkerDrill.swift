import RaftoralBase
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// The list of workers has the last heartbeat of each, until it shuts down.
struct QueueWorkerDrill: QueueDrill {
    let client: Exercise

    private static let filters: [(query: String, numbers: [Int])] = [
        ("", [0, 1, 2, 3, 4]), ("WorkerInstanceKey = 'key1'", [1]), ("WorkerIdentity != 'name2'", [0, 1, 3, 4]),
        ("HostName IN ('host0', 'host4')", [0, 4]), ("TaskQueue = 'queue0'", [0, 2, 4]),
        ("SdkName = 'sdk3' OR SdkVersion = 'v1'", [1, 3]), ("DeploymentName = 'shop'", [1, 2, 3, 4]),
        ("BuildId = 'b2'", [2]), ("BuildId IS NULL", [0]), ("WorkerStatus = 'ShuttingDown'", [3]),
        ("Status = 'Running' AND TaskQueue = 'queue1'", [1]), ("StartTime >= '1970-01-01T00:00:13Z'", [3, 4]),
        ("HeartbeatTime < '1970-01-01T00:00:22Z'", [0, 1]), ("HostName STARTS_WITH 'key'", []),
    ]

    func play() async throws {
        var workers = (0..<5).map(heartbeat)
        try await record(shuffled(workers))
        workers[3].status = .shuttingDown
        try await record([workers[3]])
        try await client.send(
            Temporal.RecordWorkerHeartbeatRequest(
                namespace: defaultNamespace, workerHeartbeat: [heartbeat(5).encoded()]))
        for (query, numbers) in Self.filters { try await expectList(query, is: numbers.map { workers[$0] }) }
        for isAnnounced in shuffled([true, false]) {
            var last = workers.remove(at: client.random.draw(0...workers.count - 1))
            let describe = Temporal.DescribeWorkerRequest(
                namespace: namespace, workerInstanceKey: last.workerInstanceKey)
            try client.expect("a worker", await client.send(describe).workerInfo?.workerHeartbeat, is: last.encoded())
            last.status = .shutdown
            if isAnnounced {
                try await client.send(
                    Temporal.ShutdownWorkerRequest(namespace: namespace, workerHeartbeat: last.encoded()))
            } else {
                try await record([last])
            }
            try await client.expectRefusal(of: describe, with: .notFound)
            try await expectList("", is: workers)
        }
        workers.append(heartbeat(6))
        _ = try await client.poll(
            Temporal.PollNexusTaskQueueRequest(
                namespace: namespace, taskQueue: .init(name: "main"), workerHeartbeat: [heartbeat(6).encoded()]))
        try await expectList("", is: workers)
        try await client.expectRefusal(
            of: Temporal.ListWorkersRequest(namespace: namespace, query: "Color = 'red'"), with: .invalidArgument)
    }

    private func heartbeat(_ number: Int) -> Temporal.WorkerHeartbeat {
        var beat = Temporal.WorkerHeartbeat(
            workerInstanceKey: "key\(number)", workerIdentity: "name\(number)", taskQueue: "queue\(number % 2)",
            sdkName: "sdk\(number)", sdkVersion: "v\(number)", status: .running)
        beat.hostInfo = .init(hostName: "host\(number)", processID: "\(number)", workerGroupingKey: "group\(number)")
        beat.deploymentVersion = version(number == 0 ? "" : "b\(number)")?.encoded() ?? []
        beat.startTime = .init(seconds: Int64(10 + number))
        beat.heartbeatTime = .init(seconds: Int64(20 + number))
        // Like a type, these messages have a name as their first field.
        beat.plugins = [Temporal.WorkflowType(name: "plugin").encoded()]
        beat.drivers = [Temporal.WorkflowType(name: "driver").encoded()]
        return beat
    }

    private func record(_ beats: [Temporal.WorkerHeartbeat]) async throws {
        try await client.send(
            Temporal.RecordWorkerHeartbeatRequest(namespace: namespace, workerHeartbeat: beats.map { $0.encoded() }))
    }

    private func expectList(_ query: String, is beats: [Temporal.WorkerHeartbeat]) async throws {
        let size: Int32 = client.pick(1, 2, 3)
        var reports: [[UInt8]] = []
        let found: [Temporal.WorkerListInfo] = try await client.pages(of: size, areFull: true) { token in
            let page = try await client.send(
                Temporal.ListWorkersRequest(namespace: namespace, pageSize: size, nextPageToken: token, query: query))
            reports += page.workersInfo.map(\.workerHeartbeat)
            return (page.workers, page.nextPageToken)
        }
        let predicted = beats.map { beat in
            let host = beat.hostInfo ?? .init()
            return Temporal.WorkerListInfo(
                workerInstanceKey: beat.workerInstanceKey, workerIdentity: beat.workerIdentity,
                taskQueue: beat.taskQueue,
                deploymentVersion: beat.deploymentVersion, sdkName: beat.sdkName, sdkVersion: beat.sdkVersion,
                status: beat.status, startTime: beat.startTime, hostName: host.hostName,
                workerGroupingKey: host.workerGroupingKey, processID: host.processID, plugins: beat.plugins,
                drivers: beat.drivers)
        }
        try client.expect("the workers with \(query)", found, is: predicted)
        try client.expect("their heartbeats", reports, is: beats.map { $0.encoded() })
        let count = try await client.send(Temporal.CountWorkersRequest(namespace: namespace, query: query)).count
        try client.expect("the count of workers with \(query)", Int(count), is: beats.count)
    }
}
