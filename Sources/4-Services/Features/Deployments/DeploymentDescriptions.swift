import RaftoralEngine
import RaftoralEngineMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// A worker deployment as Temporal's API shows it.
struct DeploymentDescription {
    typealias Summary = Temporal.WorkerDeploymentInfo.WorkerDeploymentVersionSummary

    /// How long after its deactivation a version is draining for open auto-upgrading workflows that have last been on it.
    private static let upgradeMillisecondsMax: Int64 = 5_000

    let record: DeploymentRecord
    let survey: VersionSurvey
    /// The drainage is always up to date.
    let nowMilliseconds: Int64

    private var routingConfig: Temporal.RoutingConfig {
        let routing = record.routing
        return .init(
            currentDeploymentVersion: record.current.message, currentVersion: record.current.legacyText,
            rampingDeploymentVersion: record.ramping?.message, rampingVersion: record.ramping?.legacyText ?? "",
            rampingVersionPercentage: routing.percentage, currentVersionChangedTime: .at(routing.currentMilliseconds),
            rampingVersionChangedTime: .at(routing.rampingMilliseconds),
            rampingVersionPercentageChangedTime: .at(routing.percentageMilliseconds), revisionNumber: routing.revision)
    }

    /// With the newest version first.
    var info: Temporal.WorkerDeploymentInfo {
        .init(
            name: record.name, versionSummaries: record.versions.reversed().map(summary),
            createTime: .at(record.createdMilliseconds), routingConfig: routingConfig,
            lastModifierIdentity: record.modifier, managerIdentity: record.routing.manager,
            routingConfigUpdateState: survey.failure == nil ? .completed : .inProgress)
    }

    var listed: Temporal.ListWorkerDeploymentsResponse.WorkerDeploymentSummary {
        func summary(of build: String) -> Summary? { record.place(of: build).map { self.summary(record.versions[$0]) } }
        return .init(
            name: record.name, createTime: .at(record.createdMilliseconds), routingConfig: routingConfig,
            latestVersionSummary: record.versions.last.map(self.summary),
            currentVersionSummary: summary(of: record.routing.currentBuildID),
            rampingVersionSummary: summary(of: record.routing.rampingBuildID))
    }

    /// Temporal's server calls every version draining at first, and clients expect that of one with open workflows.
    private func isDraining(_ version: WorkerVersion, since milliseconds: Int64) -> Bool {
        survey.mayHavePinnedRuns(version)
            || survey.runCounts[VersionUse(version, isPinned: false)] != nil
                && nowMilliseconds &- milliseconds < Self.upgradeMillisecondsMax
    }

    private func summary(_ version: VersionRecord) -> Summary {
        let name = WorkerVersion(deployment: record.name, build: version.buildID)
        let drainageMilliseconds = max(version.drainageMilliseconds, survey.drainageMilliseconds[name] ?? 0)
        let status: Temporal.WorkerDeploymentVersionStatus =
            if name == record.current {
                .current
            } else if name == record.ramping {
                .ramping
            } else if drainageMilliseconds > 0 {
                isDraining(name, since: version.deactivatedMilliseconds) ? .draining : .drained
            } else {
                version.queues.isEmpty ? .created : .inactive
            }
        let drainage = Temporal.VersionDrainageInfo(
            status: status == .drained ? .drained : status == .draining ? .draining : .unspecified,
            lastChangedTime: .at(drainageMilliseconds),
            lastCheckedTime: .at(max(nowMilliseconds, drainageMilliseconds)))
        return Summary(
            version: name.text, status: status, deploymentVersion: name.message,
            createTime: .at(version.createdMilliseconds), drainageStatus: drainage.status,
            drainageInfo: drainage.status == .unspecified ? nil : drainage,
            currentSinceTime: status == .current ? .at(record.routing.currentMilliseconds) : nil,
            rampingSinceTime: status == .ramping ? .at(record.routing.rampingMilliseconds) : nil,
            routingUpdateTime: .at(version.routedMilliseconds),
            firstActivationTime: .at(version.firstActiveMilliseconds),
            lastCurrentTime: .at(version.lastCurrentMilliseconds),
            lastDeactivationTime: .at(version.deactivatedMilliseconds))
    }

    func info(of version: VersionRecord) -> Temporal.WorkerDeploymentVersionInfo {
        let summary = summary(version)
        return .init(
            version: summary.version, status: summary.status, deploymentVersion: summary.deploymentVersion,
            deploymentName: record.name, createTime: summary.createTime, routingChangedTime: summary.routingUpdateTime,
            currentSinceTime: summary.currentSinceTime, rampingSinceTime: summary.rampingSinceTime,
            firstActivationTime: summary.firstActivationTime, lastCurrentTime: summary.lastCurrentTime,
            lastDeactivationTime: summary.lastDeactivationTime,
            rampPercentage: summary.status == .ramping ? record.routing.percentage : 0,
            taskQueueInfos: version.queues.map { .init(name: $0.name, type: $0.type) },
            drainageInfo: summary.drainageInfo,
            metadata: version.metadata.isEmpty ? nil : .init(entries: version.metadata),
            lastModifierIdentity: version.modifier)
    }
}
