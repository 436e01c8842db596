import RaftoralBase
import RaftoralEngineMessages
import RaftoralModel
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// A namespace with its home in group 1, and another shard in group 2.
final class SettingsCopyTests: XCTestCase {
    private let first = ExecutionMachine(group: 1)
    private let second = ExecutionMachine(group: 2)
    private var index: UInt64 = 0
    private var home: Namespace { first.namespaces["shop"] ?? first.namespaces.standard }
    private var shard: Namespace { second.namespaces["shop"] ?? second.namespaces.standard }
    private var now: Int64 { 1_000_000 + Int64(index) }

    override func setUpWithError() throws {
        first.restore(MachineState(level: Version.protocolLevel))
        second.restore(MachineState(level: Version.protocolLevel, lacksDefault: true))
        try first.namespaces.register(NamespaceRecord(name: "shop", id: "id"), in: [1, 2])
        second.namespaces.adopt(try XCTUnwrap(first.namespaces.stubs["shop"]), in: 2)
    }

    @discardableResult
    private func apply(_ command: ExecutionCommand, to engine: ExecutionMachine? = nil) -> ExecutionResult {
        index += 1
        var context = ApplyContext(group: (engine ?? first).group, index: LogIndex(index), timeMilliseconds: now)
        context.namespace = "shop"
        return (engine ?? first).apply(command, context).result
    }

    private var nextCopy: ExecutionCommand {
        var copy = home.settings(
            missingFrom: Set(shard.settingsDigests), deployments: shard.deployments?.all.map(\.name) ?? [])
        copy.copyCount = shard.record.copyCount
        return .copySettings(copy)
    }

    private func copy() { XCTAssertEqual(apply(nextCopy, to: second), .done) }

    private func join(_ version: String, queue: String) {
        apply(.deployment(action: .join(.init(version: version, queue: .init(name: queue, type: .workflow)))))
    }

    func test_aLateCopyDoesNotBringBackARetentionThatWasUndone() {
        apply(.updateNamespace(retentionMilliseconds: 5))
        let late = nextCopy
        apply(.updateNamespace(retentionMilliseconds: -1))
        XCTAssertNotEqual(shard.record.settingsRevision, home.record.settingsRevision)
        copy()
        XCTAssertEqual(apply(late, to: second), .refused(.outdated))
        XCTAssertEqual(shard.record.retentionMilliseconds, 0)
    }

    /// Recovers group 1 from this state, and returns the entry by which it has taken its settings.
    private func recover(_ engine: ExecutionMachine) throws -> ExecutionCommand {
        let place = NamespaceRecord(number: home.number, name: "shop", id: "id", hashRange: home.range)
        LostShards.replace([place], of: 1, at: LogIndex(index), in: engine)
        let recovered = try XCTUnwrap(engine.namespaces["shop"])
        XCTAssertTrue(recovered.awaitsSettings)
        let answer = shard.settings(missingFrom: Set(recovered.settingsDigests), deployments: [])
        let entry = ExecutionCommand.copySettings(recovered.record.newestSettings(among: [answer]))
        XCTAssertEqual(apply(entry, to: engine), .done)
        XCTAssertGreaterThan(recovered.record.settingsRevision, shard.record.settingsRevision)
        return entry
    }

    func test_aRecoveredHomeTakesTheNewestSettings() throws {
        apply(.updateNamespace(retentionMilliseconds: 5))
        let early = home.record
        apply(.updateNamespace(retentionMilliseconds: 500))
        join("a.1", queue: "q")
        copy()
        for records in [[], [early]] {
            let engine = ExecutionMachine(group: 1)
            engine.restore(MachineState(level: Version.protocolLevel))
            engine.namespaces.restore(records, highestNumber: records.first?.number ?? 0)
            let entry = try recover(engine)
            XCTAssertEqual(engine.namespaces["shop"]?.settingsDigests, shard.settingsDigests)
            XCTAssertEqual(apply(entry, to: engine), .refused(.outdated))
        }
        apply(.updateNamespace(retentionMilliseconds: 900))
        _ = try recover(first)
        XCTAssertEqual(home.record.retentionMilliseconds, 900)
    }

    func test_aShardKeepsItsOwnExpiryAndExportPosition() {
        apply(.updateNamespace(retentionMilliseconds: 5))
        copy()
        apply(.updateNamespace(coldStorage: .init(isOn: true, folder: "shop-id", marker: "m")))
        copy()
        XCTAssertTrue(shard.exportsRuns)
        XCTAssertEqual(shard.record.expiredMilliseconds, now - 5)
        apply(.expireRuns(marker: "m", generation: 1, milliseconds: now, lastRun: 7), to: second)
        apply(.updateNamespace(description: "new"))
        copy()
        XCTAssertEqual(shard.record.coldStorage?.lastRun, 7)
        XCTAssertEqual(shard.settingsDigests, home.settingsDigests)
    }

    func test_aShardCountsItsRunsOnceForANewLimit() {
        let update = Temporal.UpdateTaskQueueConfigRequest.ConcurrencyLimitUpdate(
            concurrencyLimit: .init(concurrentTasks: 3))
        apply(
            .configureQueue(kind: .admission, request: .init(taskQueue: "order", updateQueueConcurrencyLimit: update)))
        copy()
        XCTAssertEqual(apply(.endCount(type: "order", countingIndex: LogIndex(index)), to: second), .done)
        apply(.updateNamespace(description: "new"))
        copy()
        XCTAssertEqual(shard.settings(.admission, "order")?.countingIndex, 0)
    }

    func test_aCountEndsInAGroupThatCopiesHaveOverfilled() throws {
        second.namespaces.adopt(NamespaceRecord(number: 9, name: "other", id: "other"), in: 2)
        let other = try XCTUnwrap(second.namespaces["other"])
        other.settingsByteCount = QueueSettings.byteCountMax
        let update = Temporal.UpdateTaskQueueConfigRequest.ConcurrencyLimitUpdate(
            concurrencyLimit: .init(concurrentTasks: 3))
        apply(
            .configureQueue(kind: .admission, request: .init(taskQueue: "order", updateQueueConcurrencyLimit: update)))
        copy()
        XCTAssertEqual(apply(.endCount(type: "order", countingIndex: LogIndex(index)), to: second), .done)
    }

    func test_largeDeploymentsArriveInSeveralEntries() { copyLargeDeployments() }

    func test_copiesEndInAShardWhoseHomeHasLostTheDeprecation() {
        shard.record.isDeprecated = true
        apply(.updateNamespace(description: "new"))
        copy()
        copyLargeDeployments()
        XCTAssertTrue(shard.record.isDeprecated)
    }

    private func copyLargeDeployments() {
        let large = [UInt8](repeating: 1, count: Namespace.copiedByteCountMax)
        for version in ["a.1", "b.1", "c.1"] {
            join(version, queue: "q")
            var request = Temporal.UpdateWorkerDeploymentVersionMetadataRequest(upsertEntries: ["k": large])
            request.deploymentVersion = WorkerVersion(version).message
            apply(.deployment(action: .setMetadata(request)))
        }
        for count in 1...3 {
            copy()
            XCTAssertEqual(shard.deployments?.count, count)
            XCTAssertEqual(shard.record.settingsRevision == home.record.settingsRevision, count == 3)
        }
    }

    func test_aShardThatHasMissedDeletionsRoutesLikeItsHome() {
        for version in ["a.1", "b.1"] { join(version, queue: "old") }
        copy()
        for version in ["a.1", "b.1"] {
            apply(.deployment(action: .deleteVersion(.init(deploymentVersion: WorkerVersion(version).message))))
        }
        apply(.deployment(action: .delete(.init(deploymentName: "b"))))
        join("a.1", queue: "new")
        copy()
        XCTAssertNil(shard.routing(of: "old", .workflow))
        XCTAssertTrue(shard.hasSameDeployments(as: home))
    }

    func test_groupOneKeepsItsShardUntilTheStubIsMarked() {
        XCTAssertEqual(apply(.deleteNamespace(id: "id")), .refused(.moved))
    }
}
