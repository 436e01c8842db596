import RaftoralAccess
import RaftoralBase
import RaftoralProtobuf
import RaftoralTransport

/// Encodes callers as `temporal.api.common.v1.Principal`, and remembers the last ones, so that most calls allocate nothing.
package final class Principals {
    /// The name of a caller in a history event. The rest is cut.
    private static let principalByteCountMax = 255
    private static let rememberedCount = 8

    private var remembered: [(kind: CallerName.Kind, name: String, bytes: [UInt8])] = []

    package static func encode(type: String, name: String) -> [UInt8] {
        var scalars = name.unicodeScalars.prefix(principalByteCountMax)
        while Substring(scalars).utf8.count > principalByteCountMax { scalars = scalars.dropLast() }
        return FieldWriter.encode {
            $0.text(PrincipalField.name, String(scalars))
            $0.text(PrincipalField.type, type)
        }
    }

    func identify(_ caller: Caller, _ access: AccessControl) -> [UInt8] {
        guard let name = access.principal(of: caller) else { return [] }
        let bytes = encoded(name)
        if name.kind != .certificate { caller.authorization?.principal = bytes }
        return bytes
    }

    private func encoded(_ caller: CallerName) -> [UInt8] {
        for known in remembered where known.kind == caller.kind && known.name.isExactly(caller.name) {
            return known.bytes
        }
        let bytes = Self.encode(type: caller.kind.rawValue, name: caller.name)
        if remembered.count == Self.rememberedCount { remembered.removeLast() }
        remembered.insert((caller.kind, caller.name, bytes), at: 0)
        return bytes
    }
}
