import RaftoralBase
import RaftoralEngine
import RaftoralModel

@testable import RaftoralMigrations
@testable import RaftoralWorkflows

extension EngineMachine {
    /// What release 0.1.0 wrote into a snapshot file, for tests of the reader. Takes the changes that the store lacks.
    func snapshot() -> [UInt8] {
        var writer = ByteWriter()
        let (runs, variables) = (allRuns, engine.variables.takeChanges(isWhole: true).variables)
        let isTraced = runs.contains { $0.trace != nil }
        writer.append(UInt8(isTraced ? 2 : 1))
        writer.append(varint: engine.group.rawValue)
        writer.append(varint: engine.variables.revision)
        writer.append(varint: UInt64(runs.count))
        for run in runs { run.write(to: &writer, isTraced: isTraced) }
        writer.append(varint: UInt64(variables.count))
        for case (let key, let variable?) in variables {
            writer.append(text: key)
            writer.append(string: variable.value)
            writer.append(varint: variable.revision)
        }
        former?.answers.write(to: &writer)
        writer.append(varint: UInt64(engine.proposals.stored.count))
        for (node, window) in engine.proposals.stored {
            writer.append(varint: node.rawValue)
            for byte in window { writer.append(byte) }
        }
        return writer.bytes
    }
}

extension RequestAnswers {
    fileprivate func write(to writer: inout ByteWriter) {
        writer.append(varint: UInt64(order.count))
        for request in order {
            writer.append(request.kind.rawValue)
            writer.append(text: request.id.text)
            switch self[request] {
            case .variable(let revision): writer.append(varint: revision)
            case .swapped(let isSwapped, let revision):
                writer.append(isSwapped)
                writer.append(varint: revision)
            default: writer.append(self[request] == .deleted(existed: true))
            }
        }
    }
}

extension WorkflowRun {
    fileprivate func write(to writer: inout ByteWriter, isTraced: Bool) {
        writer.append(varint: id.index.rawValue)
        writer.append(text: workflowID)
        writer.append(text: type)
        writer.append(varint: UInt64(version))
        writer.append(input)
        writer.append(text: requestID)
        if isTraced { writer.append(text: trace?.description ?? "") }
        writer.append(signed: startedMilliseconds)
        writer.append(UInt8(status.rawValue))
        writer.append(varint: owner.rawValue)
        writer.append(varint: ownerIncarnation.rawValue)
        writer.append(varint: epoch.rawValue)
        writer.append(text: stalled)
        if status.isEnded {
            writer.append(signed: endedMilliseconds)
            writer.append(varint: endedIndex.rawValue)
            writer.append(optional: result)
            writer.append(text: failure)
        }
        writer.append(varint: UInt64(records.count))
        for record in records { record.write(to: &writer) }
    }
}

extension HistoryEvent {
    fileprivate func write(to writer: inout ByteWriter) {
        writer.append(varint: UInt64(position))
        writer.append(kind.rawValue)
        writer.append(text: key)
        writer.append(optional: value)
        writer.append(text: failure)
        writer.append(varint: UInt64(attempt))
        writer.append(varint: epoch.rawValue)
        writer.append(varint: index.rawValue)
        writer.append(signed: timeMilliseconds)
        if kind == .timer {
            writer.append(signed: fireAtMilliseconds)
            writer.append(isPending)
        }
    }
}

extension ByteWriter {
    fileprivate mutating func append(_ payload: Payload) {
        append(text: payload.encoding)
        append(string: payload.data)
    }

    fileprivate mutating func append(optional payload: Payload?) {
        append(payload != nil)
        if let payload { append(payload) }
    }
}
