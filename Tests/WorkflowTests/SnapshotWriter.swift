import RaftoralBase

@testable import RaftoralWorkflow

// Writes what version 0.1.0 wrote: for tests of the reader, and to copy and compare machines.
extension WorkflowMachine {
    /// The state as bytes: equal states give equal bytes.
    func snapshot() -> [UInt8] {
        var writer = ByteWriter(capacity: stateByteCount + requests.count * 24 + 4096)
        let isTraced = settings != nil || runs.values.contains { $0.trace != nil }
        writer.append(settings != nil ? Self.settled : isTraced ? Self.traced : Self.untraced)
        writer.append(varint: group.rawValue)
        writer.append(varint: revision)
        writer.append(varint: UInt64(order.count))
        order.ascending { index in
            runs[index]?.write(to: &writer, isTraced: isTraced)
            return true
        }
        let keys = variables.keys.sorted()
        writer.append(varint: UInt64(keys.count))
        for key in keys {
            guard let variable = variables[key] else { continue }
            writer.append(text: key.text)
            writer.append(string: variable.value)
            writer.append(varint: variable.revision)
        }
        answers.write(to: &writer)
        writer.append(varint: UInt64(origins.count))
        for node in origins.keys.sorted() {
            writer.append(varint: node.rawValue)
            origins[node]?.write(to: &writer)
        }
        writeSettings(to: &writer)
        return writer.bytes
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
