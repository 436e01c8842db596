import RaftoralBase

/// The keys of a JWK set that can verify tokens. The others are left out, as RFC 7517 §5 asks.
package struct KeySet: Sendable, Equatable {
    /// Keys in a JWK set.
    static let signingKeyCountMax = 256

    private(set) var keys: [SigningKey] = []
    private var firstOmission: String?

    package var count: Int { keys.count }

    /// Why no token can be verified with it.
    package var problem: String? {
        keys.isEmpty ? "it has no usable key" + (firstOmission.map { " (the first: \($0))" } ?? "") : nil
    }

    package init(json: [UInt8]) throws(SecurityFailure) {
        do throws(JSONFailure) {
            guard var reader = try JSONMembers(json)["keys"] else { throw JSONFailure("it has no member 'keys'") }
            try reader.beginArray()
            var count = 0
            while try reader.nextElement() {
                count += 1
                guard count <= Self.signingKeyCountMax else {
                    throw JSONFailure("it has more than \(Self.signingKeyCountMax) keys")
                }
                add(try JSONMembers(from: &reader))
            }
        } catch {
            throw SecurityFailure(description: #"it is no JWK set of the form {"keys": […]}: \#(error)"#)
        }
    }

    private mutating func add(_ members: JSONMembers) {
        do throws(JSONFailure) { keys.append(try SigningKey(members)) } catch {
            firstOmission = firstOmission ?? error.description
        }
    }
}
