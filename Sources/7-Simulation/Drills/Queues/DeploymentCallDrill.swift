import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// A deployment goes through all its calls. After each, its descriptions equal the model's.
final class DeploymentCallDrill: QueueDrill {
    private typealias SetCurrent = Temporal.SetWorkerDeploymentCurrentVersionRequest
    private typealias SetRamp = Temporal.SetWorkerDeploymentRampingVersionRequest

    let client: Exercise
    private var model = DeploymentRecordModel()
    /// The conflict tokens so far.
    private var tokens: [[UInt8]] = []
    private var token: [UInt8] { tokens.last ?? [] }
    private var newestMilliseconds: Int64 = 0

    init(client: Exercise) { self.client = client }

    func play() async throws {
        try await create()
        let routes: [[(String, Float?)]] = [
            [("a", 0), ("a", 12.5), ("b", 12.5), ("a", nil), ("b", nil)],
            [("c", nil), ("", 40), ("", nil)], [("d", 100), ("", 0)],
        ]
        for (build, percentage) in shuffled(routes).joined() { try await route(build, percentage) }
        try await route("a", nil)
        try await route("b", 5)
        try await refuse()
        try await annotate()
        try await manage()
        try await delete()
    }

    private func create() async throws {
        let request = Temporal.CreateWorkerDeploymentRequest(
            namespace: namespace, deploymentName: "shop", identity: "founder", requestID: "once")
        for _ in 1...2 { tokens.append(try await client.send(request).conflictToken) }
        try await client.expectRefusals(of: request, with: .alreadyExists, [{ $0.requestID = "again" }])
        try await client.expectRefusals(of: request, [{ $0.deploymentName = "a.b" }, { $0.deploymentName = "a:b" }])
        try await check { ($0.createTime, $0.modifier) = ($0.now, "founder") }
        for build in shuffled(["a", "b"]) {
            let request = Temporal.CreateWorkerDeploymentVersionRequest(
                namespace: namespace, deploymentVersion: version(build), identity: "builder", requestID: build)
            for _ in 1...2 { try await client.send(request) }
            try await client.expectRefusals(of: request, with: .alreadyExists, [{ $0.requestID = "again" }])
            try await check(build) { $0.add(build, by: "builder") }
        }
        try await join(["a"], of: "store")
    }

    /// The repetition of a call has a stale token, and changes nothing.
    private func route(_ build: String, _ percentage: Float?) async throws {
        let (old, identity) = (model.routing, model.manager.isEmpty ? "operator \(tokens.count)" : model.manager)
        let (text, id) = client.pick((DeploymentRecordModel.text(build), ""), ("", build))
        if let percentage {
            let request = SetRamp(
                namespace: namespace, deploymentName: "shop", version: text, buildID: id, percentage: percentage,
                conflictToken: token, identity: identity, allowNoPollers: build > "b")
            let found = try await client.send(request)
            try note(found.conflictToken)
            try client.expect(
                "the former ramp", found,
                is: .init(
                    conflictToken: token, previousVersion: old.rampingVersion,
                    previousDeploymentVersion: old.rampingDeploymentVersion,
                    previousPercentage: old.rampingVersionPercentage))
            try await client.send(request)
        } else {
            let request = SetCurrent(
                namespace: namespace, deploymentName: "shop", version: text, buildID: id, conflictToken: token,
                identity: identity, allowNoPollers: build > "b")
            let found = try await client.send(request)
            try note(found.conflictToken)
            try client.expect(
                "the former version", found,
                is: .init(
                    conflictToken: token, previousVersion: old.currentVersion,
                    previousDeploymentVersion: old.currentDeploymentVersion))
            try await client.send(request)
        }
        try await check(build) { $0.route(build, percentage: percentage, by: identity) }
    }

    private func refuse() async throws {
        let stale = tokens[tokens.count - 2]
        try await client.expectRefusals(of: currentRequest, with: .failedPrecondition, [{ $0.conflictToken = stale }])
        try await client.expectRefusals(
            of: currentRequest, with: .notFound, [{ $0.buildID = "z" }, { $0.deploymentName = "z" }])
        try await client.expectRefusals(of: currentRequest, [{ ($0.buildID, $0.version) = ("", "store.c") }])
        try await client.expectRefusals(
            of: rampRequest, with: .failedPrecondition, [{ $0.conflictToken = stale }, { $0.buildID = "a" }])
        try await client.expectRefusals(of: rampRequest, with: .notFound, [{ $0.buildID = "z" }])
        try await client.expectRefusals(of: rampRequest, [{ $0.percentage = 100.5 }, { $0.percentage = -1 }])
        for build in ["a", "b"] { try await client.expectRefusal(of: deletion(of: build), with: .failedPrecondition) }
    }

    private func annotate() async throws {
        var entries: [String: [UInt8]] = [:]
        let build = model.versions[2].deploymentVersion?.buildID ?? ""
        for (step, keys) in [["x", "y", "z"], ["y"]].enumerated() {
            var request = Temporal.UpdateWorkerDeploymentVersionMetadataRequest(
                namespace: namespace, deploymentVersion: version(build), removeEntries: step == 0 ? [] : ["x"],
                identity: "writer \(step)")
            entries["x"] = nil
            for key in keys {
                entries[key] = Temporal.Payload(data: Array("\(key)\(step)".utf8)).encoded()
                request.upsertEntries[key] = entries[key]
            }
            try client.expect("the metadata", await client.send(request).metadata?.entries, is: entries)
            try await check(build) {
                $0.versions[2].metadata = .init(entries: entries)
                $0.versions[2].lastModifierIdentity = request.identity
            }
        }
    }

    private func manage() async throws {
        for (manager, caller) in [("ada", "bob"), ("cy", "cy"), ("", "dan")] {
            let request = Temporal.SetWorkerDeploymentManagerRequest(
                namespace: namespace, deploymentName: "shop",
                newManagerIdentity: manager == caller ? .self_(true) : .managerIdentity(manager), conflictToken: token,
                identity: caller)
            try await client.expectRefusals(
                of: request, with: .failedPrecondition, [{ $0.conflictToken = self.tokens[0] }])
            let found = try await client.send(request)
            try note(found.conflictToken)
            try client.expect("the former manager", found.previousManagerIdentity, is: model.manager)
            try await check { ($0.manager, $0.modifier) = (manager, caller) }
            guard manager == "ada" else { continue }
            try await client.expectRefusal(of: currentRequest, with: .failedPrecondition)
            try await client.expectRefusal(of: rampRequest, with: .failedPrecondition)
            try await client.expectRefusal(of: deletion(of: "c"), with: .failedPrecondition)
            try await route("b", 6)
        }
    }

    private func delete() async throws {
        for name in shuffled(["bank", "shops", "zoo"]) {
            try await client.send(Temporal.CreateWorkerDeploymentRequest(namespace: namespace, deploymentName: name))
        }
        try await expectList(["bank", "shop", "shops", "store", "zoo"])
        try await route("", 0)
        try await route("", nil)
        let request = Temporal.DeleteWorkerDeploymentRequest(namespace: namespace, deploymentName: "shop")
        for build in shuffled(["a", "b", "c", "d"]) {
            try await client.expectRefusal(of: request, with: .failedPrecondition)
            try await client.send(deletion(of: build))
            try await check { model in
                model.versions.removeAll { $0.deploymentVersion?.buildID == build }
                model.modifier = "cleaner"
            }
        }
        for _ in 1...2 { try await client.send(request) }
        try await expectList(["bank", "shops", "store", "zoo"])
    }

    private var currentRequest: SetCurrent {
        .init(
            namespace: namespace, deploymentName: "shop", buildID: "c", identity: "bob", ignoreMissingTaskQueues: true)
    }

    private var rampRequest: SetRamp {
        .init(
            namespace: namespace, deploymentName: "shop", buildID: "c", identity: "bob", ignoreMissingTaskQueues: true)
    }

    private func deletion(of build: String) -> Temporal.DeleteWorkerDeploymentVersionRequest {
        .init(
            namespace: namespace, version: "shop." + build, skipDrainage: client.pick(true, false), identity: "cleaner")
    }

    private func note(_ new: [UInt8]) throws {
        try client.require(!tokens.contains(new), "a change keeps the conflict token")
        tokens.append(new)
    }

    /// The time of the change is the newest one in the description, and has to be later than all earlier ones.
    private func check(_ build: String = "", after change: (inout DeploymentRecordModel) -> Void) async throws {
        let found = try await client.send(
            Temporal.DescribeWorkerDeploymentRequest(namespace: namespace, deploymentName: "shop"))
        var info = found.workerDeploymentInfo ?? .init()
        let times: [Temporal.Timestamp?] = [
            info.createTime, info.versionSummaries.first?.createTime, info.routingConfig?.currentVersionChangedTime,
            info.routingConfig?.rampingVersionPercentageChangedTime,
        ]
        let newest: Int64 = times.compactMap { $0?.milliseconds }.max() ?? 0
        model.now = .init(milliseconds: max(newest, newestMilliseconds + 1))
        newestMilliseconds = newest
        change(&model)
        for place in info.versionSummaries.indices { info.versionSummaries[place].drainageInfo?.lastCheckedTime = nil }
        try client.expect("the deployment", info, is: model.info)
        try client.expect("the conflict token", found.conflictToken, is: token)
        for predicted in model.versions where predicted.deploymentVersion == version(build) {
            let request = Temporal.DescribeWorkerDeploymentVersionRequest(
                namespace: namespace, version: predicted.version)
            var shown = try await client.send(request).workerDeploymentVersionInfo
            shown?.drainageInfo?.lastCheckedTime = nil
            try client.expect("version \(build)", shown, is: predicted)
        }
        try await client.waitForLaterTimestamp()
    }

    private func expectList(_ names: [String]) async throws {
        for size: Int32 in [1, client.pick(2, 3, 4)] {
            let found: [Temporal.ListWorkerDeploymentsResponse.WorkerDeploymentSummary] = try await client.pages(
                of: size, areFull: true
            ) {
                let page = try await client.send(
                    Temporal.ListWorkerDeploymentsRequest(namespace: namespace, pageSize: size, nextPageToken: $0))
                return (page.workerDeployments, page.nextPageToken)
            }
            try client.expect("the deployments", found.map(\.name), is: names)
            guard var shop = found.first(where: { $0.name == "shop" }) else { continue }
            shop.latestVersionSummary?.drainageInfo?.lastCheckedTime = nil
            try client.expect("the listed deployment", shop, is: model.listed)
        }
    }
}
