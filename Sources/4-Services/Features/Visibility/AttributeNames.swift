import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorage
import RaftoralTemporalMessages

extension RunKind {
    /// What filters call the columns for runs of this kind, besides the names that they have for workflows.
    var columns: [String: Column] {
        switch self {
        case .workflow, .object: [:]
        case .activity: ["ActivityId": .workflowID, "ActivityType": .type]
        case .operation: ["OperationId": .workflowID, "Operation": .type, "Endpoint": .queue, "Service": .rootID]
        }
    }
}

/// What a name in a filter means.
enum Attribute {
    case column(Column)
    case wait(WaitColumn)
    case hasSuccessor
    case foldedUnder
    case failureMessage
    /// One of `ShownAttributes`.
    case shown(String)
    /// Without a type, it has the type of what it is compared with.
    case custom(String, Temporal.IndexedValueType?)
}

/// The names that the filters of one namespace may use. Runs may have attributes that nobody has registered.
struct AttributeNames {
    /// Temporal's own attributes that workers may set, or that are absent because their feature is.
    private static let predefined: SearchAttributeTypes = [
        "BatcherNamespace": .keyword, "BatcherUser": .keyword, "TemporalChangeVersion": .keywordList,
        "TemporalNamespaceDivision": .keyword, "TemporalSchedulePaused": .bool, "TemporalScheduledById": .keyword,
        "TemporalScheduledStartTime": .datetime, "TemporalUsedWorkerDeploymentVersions": .keywordList,
        "TemporalWorkerDeployment": .keyword, "TemporalWorkerDeploymentVersion": .keyword,
        "TemporalWorkflowVersioningBehavior": .keyword, ExecutionState.reportedProblems: .keywordList,
    ]

    /// Temporal's server computes these. An empty list would be a wrong answer, so filters with them are refused.
    private static let unmaintained: SearchAttributeTypes = [
        "BinaryChecksums": .keywordList, "StateTransitionCount": .int, "TemporalExternalPayloadCount": .int,
        "TemporalExternalPayloadSizeBytes": .int,
    ]

    static let system: SearchAttributeTypes = {
        var types = predefined.merging(unmaintained) { $1 }
        for column in Column.allCases { types[column.rawValue] = column.type }
        for name in ShownAttributes.names { types[name] = .keywordList }
        return types
    }()

    private static let hasSuccessor = SDKName.hasSuccessorAttribute
    private static let foldedUnder = "RaftoralFoldedUnder"

    /// Every namespace knows the name.
    static func isBuiltIn(_ name: String) -> Bool {
        system[name] != nil || WaitColumn(name: name) != nil
            || [hasSuccessor, foldedUnder, FailureIndex.attribute, FailureIndex.messageAttribute].contains(name)
    }

    /// Unknown names of one filter that are compared with the known ones.
    private static let checkedNameCountMax = 10

    private let registered: SearchAttributeTypes
    private let columns: [String: Column]
    private var used: Set<String> = []
    /// For an unknown name, the known one that it resembles.
    private var suggestions: [String: String] = [:]

    /// Asks the store about the names of the filter that are neither built in nor registered.
    init(of filter: FilterSyntax, in scope: SearchScope, _ database: StateDatabase) throws(StorageError) {
        let (registered, namespace) = (scope.registered, scope.namespace)
        (self.registered, columns) = (registered, namespace.kind.columns)
        var unknown: [String] = []
        for name in filter.root.terms.map(\.name) where registered[name] == nil && !Self.isBuiltIn(name) {
            guard columns[name] == nil else { continue }
            if try AttributeIndex.has(name, in: namespace, database) { used.insert(name) } else { unknown.append(name) }
        }
        guard !unknown.isEmpty else { return }
        // In a spread namespace, runs of another shard may have the name that this one takes for a mistake.
        let stored = scope.range.isWhole ? try AttributeIndex.names(in: namespace, database) : []
        let known =
            Self.system.keys.ordered() + WaitColumn.allCases.map(\.rawValue) + registered.keys.ordered()
            + columns.keys.ordered() + stored
        for name in unknown.prefix(Self.checkedNameCountMax) {
            suggestions[name] = name.closest(among: known, mistakeCountMax: min(name.utf8.count / 5, 2))
        }
    }

    /// The names that mean nothing in this shard, in order. Those that resemble a known one are refused instead.
    func unknownNames(in filter: FilterSyntax) -> [String] {
        Set(filter.root.terms.map(\.name)).ordered().filter { name in
            guard case .custom(_, nil)? = try? attribute(name) else { return false }
            return !used.contains(name)
        }
    }

    func attribute(_ name: String) throws(FilterProblem) -> Attribute {
        if let column = Column(rawValue: name) ?? columns[name] { return .column(column) }
        if ShownAttributes.names.contains(name) { return .shown(name) }
        if let type = registered[name] ?? Self.predefined[name] { return .custom(name, type) }
        if Self.unmaintained[name] != nil {
            throw .unsupported("Raftoral does not maintain the search attribute '\(name)'")
        }
        if name == Self.hasSuccessor { return .hasSuccessor }
        if name == Self.foldedUnder { return .foldedUnder }
        if name == FailureIndex.messageAttribute { return .failureMessage }
        if name == FailureIndex.attribute { return .custom(name, .keyword) }
        if used.contains(name) { return .custom(name, nil) }
        if let column = WaitColumn(name: name) { return .wait(column) }
        if let type = Self.predefined["Temporal" + name] { return .custom("Temporal" + name, type) }
        guard let suggestion = suggestions[name] else { return .custom(name, nil) }
        throw FilterProblem(
            reason: "invalid search attribute: \(name) (did you mean \(suggestion)? If not, register \(name))")
    }
}
