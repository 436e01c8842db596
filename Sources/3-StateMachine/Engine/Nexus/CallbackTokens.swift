import RaftoralBase
import RaftoralEngineMessages

// A callback token is the right to end one operation. It consists of the operation's reference and of 128 bits that depend on the
// reference and on the cluster's secret key, all in hexadecimal digits.
extension NexusEndpoints {
    /// The callback URL that stands for this cluster.
    package static let systemURL = "temporal://system"
    /// The header of a callback that has the callback token.
    package static let callbackTokenHeader = "temporal-callback-token"
    /// The header of a callback in which SDKs repeat the handler's token.
    package static let operationTokenHeader = "nexus-operation-token"

    /// Empty while the cluster has no key.
    package func token(for reference: OperationReference) -> String {
        guard let key else { return "" }
        let bytes = reference.encoded()
        let check = bytes.withUnsafeBytes { Fingerprint($0, key: key) }
        var writer = ByteWriter(capacity: 16)
        writer.append(fixed: check.low)
        writer.append(fixed: check.high)
        let digits = Array("0123456789abcdef".utf8)
        return String(
            decoding: (bytes + writer.bytes).flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] }, as: UTF8.self)
    }

    /// Nil: this cluster has not made the token.
    package func reference(in token: String) -> OperationReference? {
        guard let reference = OperationReference(uncheckedToken: token) else { return nil }
        let right = self.token(for: reference).utf8
        // The time that this takes does not tell how many digits are right.
        let difference = zip(right, token.utf8).reduce(UInt8(0)) { $0 | ($1.0 ^ $1.1) }
        return difference == 0 && right.count == token.utf8.count ? reference : nil
    }
}

extension OperationReference {
    package init?(uncheckedToken token: String) {
        let digits = token.utf8.dropLast(32).compactMap { Character(Unicode.Scalar($0)).hexDigitValue }
        guard !digits.isEmpty else { return nil }
        let bytes = (0..<digits.count / 2).map { UInt8(digits[2 * $0] << 4 | digits[2 * $0 + 1]) }
        try? self.init(decoding: bytes)
    }

    /// Of the run that has the operation as long as it is open.
    var name: RunName { workflowID.isEmpty ? .index(run) : .newest(namespace, UTF8Key(workflowID)) }
}
