import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages

/// The classes of objects that a move takes along, and those that it leaves. Each side closes the classes that it does not have.
struct MovedClasses: Sendable {
    var moving: Set<UTF8Key> = []
    /// They stay on the source, or have left it before.
    var staying: Set<UTF8Key> = []
    /// The revision of the source's gate after the move has closed its classes.
    var revision: Int64 = 0

    var isEmpty: Bool { moving.isEmpty && staying.isEmpty }

    private static func holder(_ query: String) -> String { "\(StableHash.workflow(query, in: ""))" }

    /// Nil if the namespace cannot have objects.
    static func read(query: String, on cluster: ImportTarget) async throws -> Self? {
        var classes: Self? = Self()
        try await cluster.pages { token in
            let page = try await cluster.call(
                ExportRunsRequest(
                    namespace: cluster.namespace, query: query, scope: .held, pageToken: token, listsClasses: true))
            if !page.hasObjects { classes = nil }
            for one in page.classes {
                if one.isSelected { classes?.moving.insert(UTF8Key(one.name)) } else { classes?.leave(one.name) }
            }
            return page.hasObjects ? page.nextPageToken : []
        }
        try await cluster.read()
        for closed in cluster.record.gate?.closedClasses ?? [] {
            if closed.holder == holder(query) {
                classes?.moving.insert(UTF8Key(closed.name))
            } else {
                classes?.leave(closed.name)
            }
        }
        return classes
    }

    private mutating func leave(_ name: String) {
        moving.remove(UTF8Key(name))
        staying.insert(UTF8Key(name))
    }

    // MARK: - On the source

    mutating func close(query: String, on source: ImportTarget) async throws {
        let names = moving
        try await source.setGate { $0.close(names, holder: Self.holder(query)) }
        revision = source.record.gate?.revision ?? 0
    }

    static func undo(query: String, in gate: inout NamespaceGate) {
        gate.closedClasses.removeAll { $0.holder == holder(query) }
    }

    /// Has to precede the deletion of the first state. After it, no undo opens the classes.
    func closeForGood(query: String, on source: ImportTarget) async throws {
        guard !moving.isEmpty else { return }
        try await source.setGate { gate in
            for (index, closed) in gate.closedClasses.enumerated()
            where closed.holder == Self.holder(query) && closed.revision < revision {
                gate.closedClasses[index].holder = ""
            }
        }
    }

    /// Whether the run is an ordinary workflow, or belongs to a class that moves.
    func includes(_ run: TransferredRun) -> Bool {
        !run.isOfKey || Self.className(in: run.workflowID).map { moving.contains($0) } == true
    }

    /// Why a state or a running run cannot leave without a class that stays.
    func problem(of run: TransferredRun) throws -> String? {
        guard !staying.isEmpty else { return nil }
        let children = try Temporal.DescribeWorkflowExecutionResponse(decoding: run.description).pendingChildren
        var ids = children.filter { !$0.runID.isEmpty }.map(\.workflowID)
        if run.isOfKey { ids.append(run.workflowID) }
        guard let name = ids.compactMap(Self.className).first(where: { staying.contains($0) })?.text else { return nil }
        return "it needs the objects of class '\(name)', which move only all together: "
            + "add \"OR WorkflowType = '\(name)'\" to --query, or exclude it"
    }

    private static func className(in id: String) -> UTF8Key? {
        ObjectID(ObjectID.text(ofCall: id) ?? id).map { UTF8Key($0.className) }
    }

    // MARK: - On the target

    /// Closes the classes that the target lacks, so that a moved workflow cannot begin a key anew. An undo leaves them closed.
    func close(on target: ImportTarget) async throws {
        guard !isEmpty, let own = try await Self.read(query: "", on: target) else { return }
        try await target.setGate { $0.close(moving.union(staying).subtracting(own.moving), holder: "") }
    }

    func open(on target: ImportTarget) async throws {
        guard !moving.isEmpty else { return }
        try await target.setGate { gate in
            gate.closedClasses.removeAll { $0.holder.isEmpty && moving.contains(UTF8Key($0.name)) }
        }
    }
}

extension NamespaceGate {
    fileprivate mutating func close(_ names: Set<UTF8Key>, holder: String) {
        for name in names.subtracting(closedClasses.map { UTF8Key($0.name) }).ordered() {
            let closed = ClosedClass(name: name.text, holder: holder, revision: revision)
            closedClasses.append(closed)
        }
    }
}

/// Finds the workflows that await a call of a move, and would stay behind. A joiner need not be of the call's family.
struct StayingJoiners {
    /// By the workflow id of the joiner.
    private var calls: [UTF8Key: Set<UTF8Key>] = [:]
    private var movingCallers: Set<UTF8Key> = []

    mutating func add(_ run: TransferredRun, _ description: Temporal.DescribeWorkflowExecutionResponse) {
        for joiner in run.object?.joiners ?? [] { calls[UTF8Key(joiner), default: []].insert(UTF8Key(run.workflowID)) }
        if description.pendingChildren.contains(where: { ObjectID.text(ofCall: $0.workflowID) != nil }) {
            movingCallers.insert(UTF8Key(run.workflowID))
        }
    }

    func problem(on source: ImportTarget) async throws -> String? {
        for joiner in calls.keys.ordered() where !movingCallers.contains(joiner) {
            let children = try await source.describe(workflowID: joiner.text, runID: "")?.value.pendingChildren ?? []
            guard let call = children.first(where: { calls[joiner]?.contains(UTF8Key($0.workflowID)) == true }) else {
                continue
            }
            return "workflow '\(joiner.text)' awaits the call '\(call.workflowID)', and would stay behind: "
                + "undo the move, and add that workflow to --query"
        }
        return nil
    }
}
