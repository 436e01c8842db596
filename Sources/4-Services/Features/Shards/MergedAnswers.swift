import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages

// How the answers of all shards become one.

extension SelectBatchRunsResponse: MergedAnswer {
    static func merge(_ shards: [Self]) -> Self {
        var response = Self(count: shards.reduce(0) { $0 &+ $1.count })
        guard !shards.contains(where: \.selection.isEmpty) else { return response }
        var hash = StableHash()
        for shard in shards { hash.add(shard.digest) }
        (response.selection, response.digest) = (
            shards.map(\.selection).joined(separator: "."), BatchCalls.digest(hash)
        )
        return response
    }
}

extension PlanBatchRepairResponse: MergedAnswer {
    static func merge(_ shards: [Self]) -> Self {
        let plans = Array(interleaving: shards.map(\.plans)).prefix(BatchRepairCalls.previewedRunCountMax)
        let repairable = plans.filter(\.obstacle.isEmpty)
        var sum = repairable.reduce(into: RepairPlan()) { $0.include($1) }
        sum.close()
        // The job of a hint skips the runs that have other advice, so one run is enough to advise it.
        let all = plans.compactMap(\.advice)
        let open = all.filter { $0.action != Advice.Action.dismiss.rawValue }
        let advice = open.first { $0.action == Advice.Action.repair.rawValue } ?? open.first ?? all.first
        return Self(
            count: shards.reduce(0) { $0 &+ $1.count }, plans: Array(plans), repairableCount: UInt64(repairable.count),
            repeatedSteps: sum.repeatedSteps, warnings: sum.warnings, changes: sum.changes,
            judgesResets: shards.allSatisfy(\.judgesResets), advice: advice)
    }
}

extension CheckFilterResponse: MergedAnswer {
    /// A name is known if one shard knows it.
    static func merge(_ shards: [Self]) -> Self {
        let names = shards.first?.unknownNames ?? []
        return Self(
            unknownNames: names.filter { name in shards.allSatisfy { $0.unknownNames.contains(name) } })
    }
}

extension SearchWorkflowsResponse: MergedAnswer {
    static func merge(_ shards: [Self]) -> Self { IDSearch.merge(shards) }
}

extension ListQueuesResponse: MergedAnswer { static func merge(_ shards: [Self]) -> Self { Self(merging: shards) } }

extension GetNamespaceUsageResponse: MergedAnswer {
    static func merge(_ shards: [Self]) -> Self {
        shards.reduce(into: Self(limits: shards[0].limits)) { sum, usage in
            sum.runningCount &+= usage.runningCount
            sum.storedByteCount &+= usage.storedByteCount
            sum.expiringCount &+= usage.expiringCount
        }
    }
}

extension ListLimitsResponse: MergedAnswer {
    /// The home says which limits there are.
    static func merge(_ shards: [Self]) -> Self {
        var limits = shards[0].limits
        let places = Dictionary(limits.indices.map { (limits[$0].limit.encoded(), $0) }) { $1 }
        for usage in shards.dropFirst().flatMap(\.limits) {
            guard let place = places[usage.limit.encoded()] else { continue }
            limits[place].runningCount &+= usage.runningCount
            limits[place].waitingCount &+= usage.waitingCount
        }
        return Self(limits: limits)
    }
}

/// The answers of all count calls have the same fields.
protocol CountAnswer: MergedAnswer {}

extension Temporal.CountWorkflowExecutionsResponse: CountAnswer {}
extension Temporal.CountActivityExecutionsResponse: CountAnswer {}
extension Temporal.CountNexusOperationExecutionsResponse: CountAnswer {}

extension CountAnswer {
    static func merge(_ answers: [Self]) throws -> Self {
        let parts = try answers.map { try Temporal.CountWorkflowExecutionsResponse(decoding: $0.encoded()) }
        var sum = Temporal.CountWorkflowExecutionsResponse(count: parts.reduce(0) { $0 &+ $1.count })
        for status in Int64(1)...8 {
            let values = VisibilityCalls.groupValues(of: status)
            let count = parts.flatMap(\.groups).filter { $0.groupValues == values }.reduce(Int64(0)) { $0 &+ $1.count }
            if count > 0 { sum.groups.append(.init(groupValues: values, count: count)) }
        }
        return try Self(decoding: sum.encoded())
    }
}

extension ListLostAttemptsResponse: MergedAnswer {
    /// All shards continue after the lowest index that any has reached.
    static func merge(_ shards: [Self]) -> Self {
        if shards.contains(where: \.isSearching) { return Self(isSearching: true) }
        let next = shards.map(\.nextIndex).filter { $0 > 0 }.min() ?? 0
        return Self(attempts: shards.flatMap(\.attempts).filter { $0.runIndex <= next }, nextIndex: next)
    }
}
