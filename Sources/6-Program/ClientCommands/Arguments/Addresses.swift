import RaftoralArguments
import RaftoralBase

extension HostPort {
    /// For flags: says what is wrong, where a plain failure would only say "invalid".
    package static func argument(_ text: String) throws -> HostPort {
        guard let address = HostPort(text) else { throw UsageError("\(fault(in: text)).") }
        return address
    }

    /// Where a caller on the same machine reaches a node that listens at this address.
    var fromThisMachine: HostPort { HostPort(host: ["0.0.0.0": "127.0.0.1", "::": "::1"][host] ?? host, port: port) }

    private static func fault(in text: String) -> String {
        if text.contains("://") { return "write HOST:PORT, without '\(text.prefix { $0 != "/" })//'" }
        if text.contains(where: { $0.isWhitespace || $0 == "/" }) {
            return "write HOST:PORT, without spaces or slashes"
        }
        if text.contains(",") { return "write one address here, not a list" }
        guard let colon = text.lastIndex(of: ":") else {
            if UInt16(text) != nil { return "the host is missing: write HOST:PORT, for example 127.0.0.1:\(text)" }
            return "the port is missing: write HOST:PORT, for example \(text.isEmpty ? "127.0.0.1" : text):5001"
        }
        let (host, port) = (text[..<colon], text[text.index(after: colon)...])
        if host.contains(":"), !host.hasPrefix("[") { return "write an IPv6 address in brackets: [::1]:5001" }
        if UInt16(port) == nil { return "the port must be a number from 0 to 65535, not '\(port)'" }
        return "the host is missing: write HOST:PORT, for example 127.0.0.1:\(port)"
    }
}

/// `A,B,C`
package struct PeerList {
    package var addresses: [HostPort]

    package init(addresses: [HostPort]) { self.addresses = addresses }

    package static func argument(_ text: String) throws -> PeerList {
        let addresses = try text.split(separator: ",").map { part in
            try HostPort.argument(part.split(whereSeparator: \.isWhitespace).joined(separator: " "))
        }
        guard !addresses.isEmpty else {
            throw UsageError("write HOST:PORT, and separate several addresses with commas.")
        }
        return PeerList(addresses: addresses)
    }
}
