import RaftoralBase
import RaftoralProtobuf

/// The entries of an encoded `temporal.api.common.v1.Header`.
package struct HeaderFields {
    /// What our SDKs derive the idempotency keys of a child from.
    package static let keysName = SDKName.keysHeader

    private let entries: [NumberedFields]

    /// The header is a map in field 1, whose entries have their name in field 1 and a payload in field 2.
    package init(_ header: [UInt8]) { entries = NumberedFields(header[...]).parts(1) }

    /// The data of a payload, which is its field 2.
    package subscript(name: String) -> String? {
        entries.last { $0.text(1) == name }.map { NumberedFields($0.bytes(2)).text(2) }
    }
}
