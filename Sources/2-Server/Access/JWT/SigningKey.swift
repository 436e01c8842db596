import RaftoralBase
import RaftoralCSignatureShims

/// The values of `alg` that a node accepts. None has a shared secret, so a public key cannot be misused as one (RFC 8725 §2.1).
enum SignatureAlgorithm: String, CaseIterable {
    case rs256 = "RS256", rs384 = "RS384", rs512 = "RS512"
    case ps256 = "PS256", ps384 = "PS384", ps512 = "PS512"
    case es256 = "ES256", es384 = "ES384", es512 = "ES512"
    case edDSA = "EdDSA", ed25519 = "Ed25519", ed448 = "Ed448"

    /// OpenSSL's name. EdDSA has its digest built in.
    var digest: String { rawValue.hasPrefix("Ed") ? "" : "SHA" + rawValue.suffix(3) }
    var usesPSS: Bool { rawValue.hasPrefix("PS") }
}

/// A public key of a JWK set (RFC 7517, RFC 7518 §6, RFC 8037).
final class SigningKey: Equatable, @unchecked Sendable {
    // Unchecked, because OpenSSL lets several threads use a key that none of them changes.
    /// The bits of an RSA key that signs JWTs, at least.
    static let rsaBitCountMin = 2_048
    /// The bits of an RSA key that signs JWTs. A longer key would make each forged token expensive.
    static let rsaBitCountMax = 8_192

    let id: String?
    /// The key decides which algorithms it serves, and not the token (RFC 8725 §3.1).
    let algorithms: [SignatureAlgorithm]
    private let numbers: [[UInt8]]
    private let key: OpaquePointer

    init(_ members: JSONMembers) throws(JSONFailure) {
        let (use, named, id) = (try members.text("use"), try members.text("alg"), try members.text("kid"))
        guard use ?? "sig" == "sig", members["key_ops"] == nil || members.list("key_ops").contains("verify") else {
            throw JSONFailure("it is not for signatures")
        }
        guard members["d"] == nil else { throw JSONFailure("it is a private key: give only the public one") }
        let made = try Self.make(members)
        guard let key = made.key else { throw JSONFailure("its numbers are no valid key") }
        let algorithms = made.algorithms.filter { named == nil || $0.rawValue == named }
        guard !algorithms.isEmpty else {
            raftoral_key_free(key)
            throw JSONFailure("its alg \(quotedSafely(named ?? "")) does not fit it")
        }
        self.id = id
        self.algorithms = algorithms
        self.key = key
        numbers = made.numbers
    }

    deinit { raftoral_key_free(key) }

    private static func make(_ members: JSONMembers) throws(JSONFailure)
        -> (key: OpaquePointer?, numbers: [[UInt8]], algorithms: [SignatureAlgorithm])
    {
        func ecdsa(_ curve: String, _ length: Int, _ algorithm: SignatureAlgorithm) throws(JSONFailure)
            -> (OpaquePointer?, [[UInt8]], [SignatureAlgorithm])
        {
            var point: [UInt8] = [4]
            // Some providers drop leading zeros, and others add one.
            for name in ["x", "y"] {
                let number = try members.bytes(name).drop { $0 == 0 }
                point += [UInt8](repeating: 0, count: max(0, length - number.count)) + number
            }
            return (raftoral_ecdsa_key(curve, point, point.count), [point], [algorithm])
        }
        let (type, curve) = (try members.text("kty") ?? "", try members.text("crv") ?? "")
        switch (type, curve) {
        case ("RSA", _):
            let (modulus, exponent) = (Array(try members.bytes("n").drop { $0 == 0 }), try members.bytes("e"))
            let bitCount = 8 * modulus.count - (modulus.first?.leadingZeroBitCount ?? 0)
            guard (rsaBitCountMin...rsaBitCountMax).contains(bitCount) else {
                throw JSONFailure("it has \(bitCount) bits, and RSA needs \(rsaBitCountMin) to \(rsaBitCountMax)")
            }
            let key = exponent.count <= 8 ? raftoral_rsa_key(modulus, modulus.count, exponent, exponent.count) : nil
            return (key, [modulus, exponent], [.rs256, .rs384, .rs512, .ps256, .ps384, .ps512])
        case ("EC", "P-256"): return try ecdsa(curve, 32, .es256)
        case ("EC", "P-384"): return try ecdsa(curve, 48, .es384)
        case ("EC", "P-521"): return try ecdsa(curve, 66, .es512)
        case ("OKP", "Ed25519"), ("OKP", "Ed448"):
            let point = try members.bytes("x")
            return (
                raftoral_eddsa_key(curve, point, point.count), [point], [.edDSA, curve == "Ed448" ? .ed448 : .ed25519]
            )
        default: throw JSONFailure("it is none of RSA, P-256, P-384, P-521, Ed25519, Ed448")
        }
    }

    /// Precondition: `algorithms` has that of the token.
    func hasSigned(_ token: JWT) -> Bool {
        raftoral_key_verifies(
            key, token.algorithm.digest, token.algorithm.usesPSS, token.signature, token.signature.count, token.signed,
            token.signed.count)
    }

    static func == (left: SigningKey, right: SigningKey) -> Bool {
        left.id == right.id && left.algorithms == right.algorithms && left.numbers == right.numbers
    }
}
