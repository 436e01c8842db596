import RaftoralBase
import RaftoralTransport

/// Shares out the calls to the identity provider, which anyone may cause.
///
/// A proxy has one address for all its clients, so its share is divided by `X-Forwarded-For`. Anyone can write that header, so
/// it never enlarges the share of an address.
struct SignInSlots {
    /// Calls to the identity provider that a node has open for sign-ins.
    static let openSignInCountMax = 64
    /// Open sign-ins of one address, which may be a proxy.
    static let hostSignInCountMax = 16
    /// Open sign-ins of one client that a proxy names in `X-Forwarded-For`.
    static let proxiedSignInCountMax = 8

    struct Holder: Equatable {
        fileprivate let host: String
        fileprivate let client: String?

        init(_ caller: Caller?) {
            host = caller?.remoteAddress.host ?? ""
            // A proxy appends its client to what that client has sent.
            let clients = caller?.metadata.texts("x-forwarded-for").last?.split { $0 == "," || $0 == " " }
            client = clients?.last.map { String($0) }
        }
    }

    private var holders: [Holder] = []

    /// Takes a slot and returns nil, or names the sign-ins that leave none.
    mutating func take(for holder: Holder) -> String? {
        if holder.client != nil, holders.count(where: { $0 == holder }) >= Self.proxiedSignInCountMax {
            return "\(Self.proxiedSignInCountMax) sign-ins of this client"
        }
        if holders.count(where: { $0.host == holder.host }) >= Self.hostSignInCountMax {
            return "\(Self.hostSignInCountMax) sign-ins from this address"
        }
        if holders.count >= Self.openSignInCountMax { return "\(Self.openSignInCountMax) sign-ins" }
        holders.append(holder)
        return nil
    }

    mutating func release(_ holder: Holder) {
        guard let index = holders.firstIndex(of: holder) else { invariantBroken("only a taken slot is released") }
        holders.remove(at: index)
    }
}
