import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// The descriptions of the deployment `shop`, which has no runs, as Temporal's API defines their fields.
struct DeploymentRecordModel {
    typealias Summary = Temporal.WorkerDeploymentInfo.WorkerDeploymentVersionSummary

    /// The time of the change that is being applied.
    var now = Temporal.Timestamp()
    var createTime: Temporal.Timestamp?
    var modifier = ""
    var manager = ""
    private(set) var routing = Temporal.RoutingConfig(currentVersion: text(""))
    /// The oldest first.
    var versions: [Temporal.WorkerDeploymentVersionInfo] = []

    static func version(_ build: String) -> Temporal.WorkerDeploymentVersion? {
        build.isEmpty ? nil : .init(buildID: build, deploymentName: "shop")
    }

    static func text(_ build: String) -> String { build.isEmpty ? "__unversioned__" : "shop." + build }

    mutating func add(_ build: String, by identity: String = "") {
        guard !build.isEmpty, !versions.contains(where: { $0.version == Self.text(build) }) else { return }
        versions.append(
            .init(
                version: Self.text(build), status: .created, deploymentVersion: Self.version(build),
                deploymentName: "shop", createTime: now, lastModifierIdentity: identity))
    }

    /// - Parameter percentage: nil makes the version current.
    mutating func route(_ build: String, percentage: Float?, by identity: String) {
        add(build)
        let changed = [Self.text(build), percentage == nil ? routing.currentVersion : routing.rampingVersion]
        if let percentage {
            ramp(build, to: percentage)
        } else {
            (routing.currentVersion, routing.currentDeploymentVersion) = (Self.text(build), Self.version(build))
            routing.currentVersionChangedTime = now
            if routing.rampingVersion == routing.currentVersion { ramp("", to: 0) }
        }
        routing.revisionNumber += 1
        modifier = identity
        versions = versions.map { changed.contains($0.version) ? rerouted($0) : $0 }
    }

    private mutating func ramp(_ build: String, to percentage: Float) {
        let text = build.isEmpty && percentage == 0 ? "" : Self.text(build)
        if text != routing.rampingVersion { routing.rampingVersionChangedTime = now }
        (routing.rampingVersion, routing.rampingDeploymentVersion) = (text, Self.version(build))
        (routing.rampingVersionPercentage, routing.rampingVersionPercentageChangedTime) = (percentage, now)
    }

    private func rerouted(_ old: Temporal.WorkerDeploymentVersionInfo) -> Temporal.WorkerDeploymentVersionInfo {
        var new = old
        (new.currentSinceTime, new.rampingSinceTime, new.drainageInfo, new.rampPercentage) = (nil, nil, nil, 0)
        (new.routingChangedTime, new.firstActivationTime) = (now, old.firstActivationTime ?? now)
        switch old.version {
        case routing.currentVersion: (new.status, new.currentSinceTime, new.lastCurrentTime) = (.current, now, now)
        case routing.rampingVersion:
            (new.status, new.rampingSinceTime) = (.ramping, old.rampingSinceTime ?? now)
            new.rampPercentage = routing.rampingVersionPercentage
        default:
            (new.status, new.lastDeactivationTime) = (.drained, now)
            new.drainageInfo = .init(status: .drained, lastChangedTime: now)
        }
        return new
    }

    private var summaries: [Summary] {
        versions.reversed().map {
            Summary(
                version: $0.version, status: $0.status, deploymentVersion: $0.deploymentVersion,
                createTime: $0.createTime,
                drainageStatus: $0.drainageInfo?.status ?? .unspecified, drainageInfo: $0.drainageInfo,
                currentSinceTime: $0.currentSinceTime, rampingSinceTime: $0.rampingSinceTime,
                routingUpdateTime: $0.routingChangedTime, firstActivationTime: $0.firstActivationTime,
                lastCurrentTime: $0.lastCurrentTime, lastDeactivationTime: $0.lastDeactivationTime)
        }
    }

    var info: Temporal.WorkerDeploymentInfo {
        .init(
            name: "shop", versionSummaries: summaries, createTime: createTime, routingConfig: routing,
            lastModifierIdentity: modifier, managerIdentity: manager, routingConfigUpdateState: .completed)
    }

    var listed: Temporal.ListWorkerDeploymentsResponse.WorkerDeploymentSummary {
        .init(
            name: "shop", createTime: createTime, routingConfig: routing, latestVersionSummary: summaries.first,
            currentVersionSummary: summaries.first { $0.status == .current },
            rampingVersionSummary: summaries.first { $0.status == .ramping })
    }
}
