extension [UInt8] {
    /// Returns this encoded `temporal.api.common.v1.Header` with one entry added or replaced.
    /// - Parameter text: becomes a JSON string, and must need no escapes. Nil gives a null, which has no data.
    package func setting(header name: String, to text: String? = nil) -> [UInt8] {
        setting(header: name, json: text.map { Array("\"\($0)\"".utf8) })
    }

    /// As `setting(header:to:)`, with any JSON.
    package func setting(header name: String, json: [UInt8]?) -> [UInt8] {
        var header: [UInt8] = []
        for entry in NumberedFields(self[...]).all(TemporalHeaderField.fields)
        where NumberedFields(entry).text(MapEntryField.key) != name {
            header.appendField(TemporalHeaderField.fields, entry)
        }
        var payload: [UInt8] = []
        payload.appendEntry(PayloadField.metadata, "encoding", (json == nil ? "binary/null" : "json/plain").utf8)
        if let json { payload.appendField(PayloadField.data, json) }
        header.appendEntry(TemporalHeaderField.fields, name, payload)
        return header
    }

    /// Adds an entry to the map in this field.
    package mutating func appendEntry(_ field: UInt64, _ key: String, _ value: some Collection<UInt8>) {
        let start = count
        appendField(MapEntryField.key, key.utf8)
        appendField(MapEntryField.value, value)
        wrap(from: start, as: field)
    }
}
