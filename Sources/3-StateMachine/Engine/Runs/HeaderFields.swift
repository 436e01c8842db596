import RaftoralBase
import RaftoralProtobuf

/// The entries of an encoded `temporal.api.common.v1.Header`.
package struct HeaderFields {
    /// What our SDKs derive the idempotency keys of a child from.
    package static let keysName = SDKName.keysHeader

    private let entries: [NumberedFields]

    package init(_ header: [UInt8]) { entries = NumberedFields(header[...]).parts(TemporalHeaderField.fields) }

    /// The data of a payload.
    package subscript(name: String) -> String? { payload(name).map { NumberedFields($0).text(PayloadField.data) } }

    func payload(_ name: String) -> ArraySlice<UInt8>? {
        entries.last { $0.text(MapEntryField.key) == name }?.bytes(MapEntryField.value)
    }

    /// Of a Swift run's compensating call: the workflow id of the call that it undoes.
    package var undoneCallID: String? { payload(SDKName.undoesHeader).flatMap(ValueText.string) }

    func hasName(withPrefix prefix: String) -> Bool {
        entries.contains { $0.bytes(MapEntryField.key).starts(with: prefix.utf8) }
    }
}
