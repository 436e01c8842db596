import RaftoralBase

// A node starts with these settings, but they are rarely meant.
extension SecurityFiles {
    package func warning(aboutServing address: HostPort) -> String? {
        guard !address.isLoopback, tlsCertificate == nil else { return nil }
        return "no TLS: whoever is on the network can read and change what is said, tokens included; see --tls-cert"
    }

    package var warningsAboutJWTs: [String] {
        guard jwt.isEnabled, clusterToken == nil, peerCertificate == nil else { return [] }
        return ["with JWTs, other nodes are refused until all have --cluster-token-file or --peer-tls-cert"]
    }
}
