import RaftoralBase

// A node starts with these settings, but they are rarely meant.
extension SecurityFiles {
    package func warning(aboutServing address: HostPort) -> String? {
        guard !address.isLoopback, tlsCertificate == nil else { return nil }
        let what = access == nil && !jwt.isEnabled ? "read and change everything" : "read what is said, tokens included"
        return "no TLS: whoever reaches this address or its network can \(what); see --tls-cert"
    }

    package var warningsAboutJWTs: [String] {
        guard jwt.isEnabled else { return [] }
        var texts: [String] = []
        if jwt.audiences.isEmpty {
            texts.append("no --oidc-audience: the node also accepts JWTs of its keys that are meant for other services")
        }
        let urls = issuers.filter(\.callsProvider).compactMap { try? OutsideURL($0.issuer ?? "") }
        if urls.contains(where: { !$0.usesTLS && !$0.address.isLoopback }) {
            texts.append("--oidc-issuer has no TLS: whoever can change its answers can forge any token; use https")
        }
        if clusterToken == nil, peerCertificate == nil {
            texts.append("with JWTs, other nodes are refused until all have --cluster-token-file or --peer-tls-cert")
        }
        return texts
    }
}

extension HostPort {
    package var isLoopback: Bool { host == "localhost" || host == "::1" || host.hasPrefix("127.") }
}
