import RaftoralTemporalMessages

// The search attributes that Temporal defines, and what every attribute passes on its way into a run.
extension Temporal.SearchAttributes {
    /// Operators decide by these which workers to stop, so nobody but the server sets them.
    private static let serverNames = [
        "TemporalExternalPayloadCount", "TemporalExternalPayloadSizeBytes", "TemporalUsedWorkerDeploymentVersions",
        "TemporalWorkerDeployment", "TemporalWorkerDeploymentVersion", "TemporalWorkflowVersioningBehavior",
    ]

    /// Temporal's server lets clients and workers set these.
    private static let predefinedTypes: SearchAttributeTypes = [
        "BatcherNamespace": .keyword, "BatcherUser": .keyword, "BinaryChecksums": .keywordList,
        "BuildIds": .keywordList, "TemporalChangeVersion": .keywordList, "TemporalNamespaceDivision": .keyword,
        "TemporalPauseInfo": .keywordList, "TemporalReportedProblems": .keywordList, "TemporalSchedulePaused": .bool,
        "TemporalScheduledById": .keyword, "TemporalScheduledStartTime": .datetime,
    ]

    /// Why a client may not send them. Workflows and stored schedules would stall at a refusal, and lose the names instead.
    package func nameProblem(_ rules: Rules) -> String? {
        guard rules.cleansSearchAttributes else { return nil }
        return Self.serverNames.first { indexedFields[$0] != nil }.map {
            "\($0) attribute can't be set in SearchAttributes: only the server sets it, so leave it out"
        }
    }

    var areOfScheduledRun: Bool { indexedFields["TemporalScheduledById"] != nil }

    package mutating func dropServerNames() { for name in Self.serverNames { indexedFields[name] = nil } }

    /// Makes them what a run or a schedule keeps.
    /// - Parameter keepsNulls: for an upsert, in which a null removes its attribute.
    package mutating func clean(_ types: SearchAttributeTypes, _ rules: Rules, keepsNulls: Bool = false) {
        addTypes(types)
        guard rules.cleansSearchAttributes else { return }
        for (name, value) in indexedFields {
            if value.isNull ? !keepsNulls : Self.serverNames.contains(name) {
                indexedFields[name] = nil
            } else if value.metadata["type"] == nil, let type = Self.predefinedTypes[name],
                // SDKs fail on a value that does not have its stated type.
                SearchAttributeValue(value.data)?.has(type) == true
            {
                indexedFields[name]?.metadata["type"] = type.name.map { Array($0.utf8) }
            }
        }
    }
}
