import RaftoralBase

/// Why a call has failed, for programs: the `reason` of a `google.rpc.ErrorInfo` among the details of its status. Messages are for
/// people, and may change.
package struct ErrorReason: Equatable, Sendable {
    package static let typeName = "google.rpc.ErrorInfo"

    package static let idInUse = Self(SDKName.idInUseReason)
    package static let historyRewound = Self(SDKName.rewoundReason)
    package static let standbySwitch = Self(SDKName.switchReason)
    package static let backlogFull = Self(SDKName.backlogReason)
    /// No node has a Swift workflow of this type.
    package static let unknownType = Self("UNKNOWN_WORKFLOW_TYPE")

    /// The numbers of the message's fields.
    private enum Field {
        static let reason: UInt64 = 1
        static let domain: UInt64 = 2
        static let metadata: UInt64 = 3
    }

    private let name: String

    private init(_ name: String) { self.name = name }

    /// Nil for the reason of another product.
    package init?(errorInfo: ArraySlice<UInt8>) {
        let fields = NumberedFields(errorInfo)
        guard fields.text(Field.domain) == SDKName.reasonDomain else { return nil }
        name = fields.text(Field.reason)
    }

    package func errorInfo(metadata: [(key: String, value: String)]) -> [UInt8] {
        var info: [UInt8] = []
        info.appendField(Field.reason, name.utf8)
        info.appendField(Field.domain, SDKName.reasonDomain.utf8)
        for (key, value) in metadata { info.appendEntry(Field.metadata, key, value.utf8) }
        return info
    }
}
