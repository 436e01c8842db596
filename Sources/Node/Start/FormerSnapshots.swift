import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralRaft
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflow

// The data of a `SnapshotFile`: docs/internals/disk-format.md, "Data of a snapshot".
extension ReplicatedMachine {
    /// Takes the state of the snapshot, and returns where in the log it is.
    func restore(_ snapshot: Snapshot, of group: GroupID) throws(NodeError) -> StateHead {
        do throws(MalformedBytes) {
            var reader = ByteReader(snapshot.data)
            guard try reader.byte() == 1 else { throw MalformedBytes(offset: 0, expected: "group snapshot version 1") }
            let digest = try reader.fixed64()
            let state = try state(inSnapshot: try reader.string())
            try reader.end()
            take(state)
            (self as? WorkflowGroupMachine)?.mustReplaceStored = true
            return StateHead(metadata: snapshot.metadata, digest: digest)
        } catch {
            throw .cannotRestore(group: group, reason: "the snapshot: expected \(error.expected)")
        }
    }
}

extension MembershipMachine {
    func state(inSnapshot bytes: [UInt8]) throws(MalformedBytes) -> PreparedState {
        do {
            return PreparedState(content: .membership(try MembershipState(decoding: bytes)))
        } catch {
            throw MalformedBytes(offset: 0, expected: "a membership (\(error.description))")
        }
    }
}

extension WorkflowGroupMachine {
    /// The first byte of a snapshot that holds both machines. That of a `WorkflowMachine` alone is its version.
    private static let bothMachines: UInt8 = 0x80
    /// Likewise, when the `ExecutionMachine` keeps the runs of Swift workflows.
    private static let oneForRuns: UInt8 = 0x81

    func state(inSnapshot bytes: [UInt8]) throws(MalformedBytes) -> PreparedState {
        guard bytes.first == Self.bothMachines || bytes.first == Self.oneForRuns else {
            let machine = try WorkflowMachine(snapshot: bytes, limits: limits)
            return PreparedState(content: .workflows(machine, ExecutionMachine(group: group)))
        }
        var reader = ByteReader(Array(bytes.dropFirst()))
        let machine = try WorkflowMachine(snapshot: try reader.string(), limits: limits)
        let executions = try Self.readExecutions(&reader, group)
        if bytes.first == Self.oneForRuns { executions.keepFunctions() }
        return PreparedState(content: .workflows(machine, executions))
    }

    private static func readExecutions(
        _ reader: inout ByteReader, _ group: GroupID
    ) throws(MalformedBytes) -> ExecutionMachine {
        var stored: [StoredExecution] = []
        for _ in 0..<(try reader.varint()) {
            let index = LogIndex(rawValue: try reader.varint())
            guard let state = try? ExecutionState(stored: try reader.string()) else {
                throw MalformedBytes(offset: 0, expected: "the state of run \(index)")
            }
            stored.append(
                StoredExecution(index: index, state: state, firstEventID: 1, events: try reader.string()))
        }
        let newestForgotten = LogIndex(rawValue: try reader.varint())
        var attributes: [String: Int32] = [:]
        for _ in 0..<(try reader.varint()) {
            let name = String(decoding: try reader.string(), as: UTF8.self)
            attributes[name] = Int32(truncatingIfNeeded: try reader.varint())
        }
        try reader.end()
        do throws(ImpossibleContent) {
            return try ExecutionMachine(
                group: group, stored, newestForgotten: newestForgotten, searchAttributes: attributes)
        } catch {
            throw MalformedBytes(offset: 0, expected: error.description)
        }
    }
}
