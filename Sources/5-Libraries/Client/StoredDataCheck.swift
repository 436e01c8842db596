import RaftoralBase
import RaftoralClusterClient
import RaftoralCoreMessages
import RaftoralCoreTemporalMessages
import RaftoralModel
import RaftoralProtobuf
import RaftoralRuntime
import RaftoralTransport

/// The part of `checkReplay` that reads what a namespace stores outside of runs: the states of objects, and the schedules.
struct StoredDataCheck: Sendable {
    /// States of one class that do not fit, and whose keys the report of `checkReplay` names. It counts the others.
    private static let namedUnfitStateCountMax = 100
    /// Keys that the report of `checkReplay` names for a class that the code lacks.
    private static let namedOrphanedKeyCountMax = 10
    /// States that `checkReplay` reads, and keeps in memory, at a time.
    private static let concurrentStateCountMax = 8

    /// What the check has found in the states of one class.
    private struct ClassTally {
        let name: String
        var unfitCount = 0
        /// States are orphaned if the code lacks their class.
        var orphanedCount = 0
        var orphanedKeys: [String] = []
    }

    private enum Reading: Sendable {
        case fits
        case unfit(reason: String)
        case deleted
    }

    let client: any WorkflowClient
    let registry: WorkflowRegistry
    /// Nil: all workflows and classes.
    let type: String?
    /// The most states, and the most schedules, that it reads.
    let limit: Int

    // MARK: - States

    /// The list has the keys of a class together, so one tally is open at a time.
    func checkStates(_ report: inout ReplayReport) async throws {
        // A workflow may have a name that no class can have, and the list would refuse it.
        if let type, !type.isEmpty, ObjectID(className: type, key: "key").problem != nil { return }
        var request = ListObjectsRequest(namespace: client.namespaceName, objectClass: type ?? "", pageSize: 1_000)
        var tally = ClassTally(name: "")
        repeat {
            // A namespace without objects refuses the list.
            guard let page = try await read(request, unless: .failedPrecondition) else { break }
            var rest = page.objects[...]
            while let name = rest.first?.objectClass, report.checkedStateCount < limit {
                if !name.isExactly(tally.name) {
                    try await conclude(tally, &report)
                    tally = ClassTally(name: name)
                }
                let count = min(Self.concurrentStateCountMax, limit - report.checkedStateCount)
                let keys = rest.prefix(count).prefix { $0.objectClass.isExactly(name) }.map(\.key)
                rest = rest.dropFirst(keys.count)
                try await check(keys, &tally, &report)
            }
            request.pageToken = report.checkedStateCount < limit ? page.nextPageToken : ""
        } while !request.pageToken.isEmpty
        try await conclude(tally, &report)
    }

    private func check(_ keys: [String], _ tally: inout ClassTally, _ report: inout ReplayReport) async throws {
        guard registry.hasClass(tally.name) else {
            tally.orphanedCount += keys.count
            tally.orphanedKeys += keys.prefix(Self.namedOrphanedKeyCountMax - tally.orphanedKeys.count)
            return
        }
        for (key, reading) in zip(keys, try await readStates(keys, of: tally.name)) {
            if case .deleted = reading { continue }
            report.checkedStateCount += 1
            guard case .unfit(let reason) = reading else { continue }
            tally.unfitCount += 1
            guard tally.unfitCount <= Self.namedUnfitStateCountMax else { continue }
            report.divergences.append(divergence(.state(key: key), of: tally.name, reason))
        }
    }

    private func readStates(_ keys: [String], of className: String) async throws -> [Reading] {
        try await withThrowingTaskGroup(of: (Int, Reading).self) { group in
            for (index, key) in keys.enumerated() {
                group.addTask {
                    guard let stored = try await client.state(of: ObjectID(className: className, key: key)) else {
                        return (index, .deleted)
                    }
                    guard let reason = registry.problem(withState: stored, of: className) else { return (index, .fits) }
                    return (index, .unfit(reason: reason))
                }
            }
            var readings = [Reading](repeating: .deleted, count: keys.count)
            for try await (index, reading) in group { readings[index] = reading }
            return readings
        }
    }

    private func conclude(_ tally: ClassTally, _ report: inout ReplayReport) async throws {
        let furtherCount = tally.unfitCount - Self.namedUnfitStateCountMax
        if furtherCount > 0 {
            let reason = "\(tally.unfitCount) states do not fit, of which the report names the first"
            report.divergences.append(divergence(.furtherStates(count: furtherCount), of: tally.name, reason))
        }
        guard tally.orphanedCount > 0, try await mayBeSwiftClass(tally.name) else { return }
        let keys = tally.orphanedKeys.map { "\"\($0)\"" }.joined(separator: ", ")
        let unnamedCount = tally.orphanedCount - tally.orphanedKeys.count
        report.notices.append(
            ReplayReport.Notice(
                subject: .missingClass(stateCount: tally.orphanedCount, firstKeys: tally.orphanedKeys),
                type: tally.name,
                reason: "the code lacks this class, which has states for \(keys)"
                    + (unnamedCount > 0 ? " and \(unnamedCount) more" : "")
                    + ". If you have renamed it, keep its name in `className`"))
    }

    /// A state does not say which language has stored it, but the newest call of its class does. All calls may have expired.
    private func mayBeSwiftClass(_ name: String) async throws -> Bool {
        var request = ListWorkflowsRequest(type: name, pageSize: 1)
        repeat {
            let page = try await client.listWorkflows(request)
            if let call = page.workflows.first { return call.taskQueue.isEmpty }
            request.pageToken = page.nextPageToken
        } while !request.pageToken.isEmpty
        return true
    }

    // MARK: - Schedules

    /// A schedule whose workflow the code lacks is a divergence, as each of its runs would be. Paused ones count, too.
    func checkSchedules(_ report: inout ReplayReport) async throws {
        var request = Temporal.ListSchedulesRequest(namespace: client.namespaceName)
        repeat {
            let page = try await client.send(request, kind: .read)
            for schedule in page.schedules where report.checkedScheduleCount < limit {
                if let type, !type.isEmpty, schedule.info?.workflowType?.name.isExactly(type) != true { continue }
                try await checkSchedule(schedule.scheduleID, &report)
            }
            request.nextPageToken = report.checkedScheduleCount < limit ? page.nextPageToken : []
        } while !request.nextPageToken.isEmpty
    }

    private func checkSchedule(_ id: String, _ report: inout ReplayReport) async throws {
        let request = Temporal.DescribeScheduleRequest(namespace: client.namespaceName, scheduleID: id)
        guard let action = try await read(request, unless: .notFound)?.schedule?.action?.startWorkflow,
            action.taskQueue?.name == SwiftStart.taskQueue
        else { return }
        report.checkedScheduleCount += 1
        let name = action.workflowType?.name ?? ""
        guard let reason = try await problem(withInput: Payload(list: action.input) ?? .null, of: name) else { return }
        report.divergences.append(divergence(.schedule(id: id), of: name, reason))
    }

    private func problem(withInput stored: Payload, of name: String) async throws -> String? {
        var input = stored
        if stored.isReference {
            do { input = try await PayloadReference.download(stored, from: registry.store) } catch {
                try Task.checkCancellation()
                return "the input cannot be loaded: \(error)"
            }
        }
        return registry.problem(withScheduledInput: input, of: name)
    }

    // MARK: - Both

    private func divergence(_ subject: ReplayReport.Divergence.Subject, of name: String, _ reason: String)
        -> ReplayReport.Divergence
    {
        .init(subject: subject, type: name, version: registry.highestVersion(of: name) ?? 0, reason: reason)
    }

    /// Nil: the call has failed with this code.
    private func read<Request: MethodRequest>(_ request: Request, unless code: GRPCCode) async throws
        -> Request.Answer?
    {
        do throws(WorkflowCallError) { return try await client.send(request, kind: .read) } catch {
            guard case .call(let status) = error, status.code == code else { throw error }
            return nil
        }
    }
}
