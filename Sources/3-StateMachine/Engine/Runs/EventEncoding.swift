import RaftoralBase
import RaftoralProtobuf
import RaftoralTemporalMessages

extension EventAttributes {
    /// Appends the event with these attributes to an encoded history. The bytes are those of a `Temporal.HistoryEvent`, which
    /// would cost more to make and to destroy than to encode.
    /// - Parameter index: of the log entry that brings the event.
    func append(
        to history: inout [UInt8], id: Int64, at milliseconds: Int64, index: LogIndex = 0, userMetadata: [UInt8] = [],
        links: [[UInt8]] = [], by principal: [UInt8] = []
    ) {
        let type = eventType
        FieldWriter.append(to: &history) { history in
            history.field(HistoryField.events) { event in
                if !principal.isEmpty { event.bytes(EventField.principal, principal) }
                for link in links.reversed() { event.bytes(EventField.links, link) }
                if !userMetadata.isEmpty { event.bytes(EventField.userMetadata, userMetadata) }
                if type.mayBeIgnored { event.varint(EventField.workerMayIgnore, 1) }
                writeField(to: &event)
                event.eventHeader(id: id, at: milliseconds, type, index: index)
            }
        }
    }
}

extension FieldWriter {
    /// Writes the fields that precede the attributes of each event.
    @inline(__always)
    mutating func eventHeader(id: Int64, at milliseconds: Int64, _ type: Temporal.EventType, index: LogIndex) {
        number(EventField.taskID, index.rawValue)
        number(EventField.eventType, UInt64(type.rawValue))
        field(EventField.eventTime) { Temporal.Timestamp(milliseconds: milliseconds).write(to: &$0) }
        number(EventField.eventID, UInt64(id))
    }
}
