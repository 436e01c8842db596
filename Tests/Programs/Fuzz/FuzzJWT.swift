import RaftoralAccess
import RaftoralTransport

/// Tokens, and what a provider answers. The fuzzer has no private key, so no token may be accepted.
enum FuzzJWT {
    private static let issuer = "http://127.0.0.1"
    private static let header = #"{"alg":"RS256","kid":"r"}"#
    private static let claims = #"{"iss":"\#(issuer)","aud":"a","sub":"s","exp":1e11}"#
    private static let key =
        #"{"kty":"RSA","kid":"r","e":"AQAB","n":"\#(encoded([UInt8](repeating: 0xC7, count: 256)))"}"#

    /// The first byte chooses the part that the others stand for. The fuzzer would not get through base64 and the other parts.
    static func read(_ bytes: UnsafeRawBufferPointer) {
        guard let first = bytes.first else { return }
        let rest = Array(bytes.dropFirst())
        let text = String(decoding: rest, as: UTF8.self)
        var (parts, keys) = ([Array(header.utf8), Array(claims.utf8), [1]], #"{"keys":[\#(key)]}"#)
        switch first % 10 {
        case 0...2: parts[Int(first % 10)] = rest
        case 3: parts[0] = Array(#"{"alg":"PS256",\#(text)}"#.utf8)
        case 4:
            let name = ["permissions", "groups", "nbf", "iat", "email"][Int(first / 10) % 5]
            parts[1] = Array(#"\#(claims.dropLast()),"\#(name)":\#(text)}"#.utf8)
        case 5: keys = text
        case 6:
            let (x, y) = (encoded(Array(rest.prefix(32))), encoded(Array(rest.dropFirst(32))))
            keys =
                #"{"keys":[{"kty":"EC","crv":"P-256","x":"\#(x)","y":"\#(y)"},{"kty":"RSA","e":"\#(x)","n":"\#(y)"}]}"#
        case 7: _ = try? ProviderDocument(json: rest, issuer: issuer)
        case 8: _ = try? AccessPolicy(parsing: "group " + text)
        default: parts = []
        }
        var (rules, settings) = (AccessControl.Rules(), JWTSettings())
        (settings.issuer, settings.audiences) = (issuer, ["a"])
        rules.issuers = [TrustedIssuer(settings, keys: try? KeySet(json: Array(keys.utf8)))]
        let token = parts.isEmpty ? text : parts.map(encoded).joined(separator: ".")
        guard case .failure(let refusal) = AccessControl(rules).verify(token: token) else {
            preconditionFailure("a token without a signature is accepted")
        }
        precondition(refusal.message.utf8.allSatisfy { $0 >= 0x20 && $0 != 0x7F }, "the reason stays text")
    }

    private static func encoded(_ bytes: [UInt8]) -> String {
        let letters = Base64.encode(bytes).map { $0 == 0x2B ? UInt8(ascii: "-") : $0 == 0x2F ? UInt8(ascii: "_") : $0 }
        return String(decoding: letters, as: UTF8.self)
    }
}
