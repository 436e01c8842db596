import FoundationEssentials
import RaftoralTransport

/// The strings, integers and lists of them in a JSON object of the identity provider. Anything but an object has none.
struct ProviderJSON {
    private let members: [String: Member]

    init(_ bytes: [UInt8]) { members = (try? JSONDecoder().decode([String: Member].self, from: Data(bytes))) ?? [:] }

    /// Reads the claims of a JWT without checking its signature.
    init(claimsOf token: String) {
        let parts = token.utf8.split(separator: UInt8(ascii: "."), maxSplits: 3, omittingEmptySubsequences: false)
        self.init(parts.count == 3 ? Base64.decode(eitherAlphabet: Array(parts[1])) ?? [] : [])
    }

    subscript(name: String) -> String? { list(name).first }

    func list(_ name: String) -> [String] { members[name]?.texts ?? [] }

    /// Providers differ in their types: `aud` is a string or a list, and `interval` a number or a string.
    private struct Member: Decodable {
        let texts: [String]

        init(from decoder: any Decoder) throws {
            texts = try ((try? [Scalar](from: decoder)) ?? [Scalar(from: decoder)]).compactMap(\.text)
        }
    }

    private struct Scalar: Decodable {
        let text: String?

        init(from decoder: any Decoder) throws {
            text = (try? String(from: decoder)) ?? (try? Int64(from: decoder))?.description
        }
    }
}
