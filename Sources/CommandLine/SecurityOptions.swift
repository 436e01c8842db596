import ArgumentParser
import FoundationEssentials
import Raftoral

/// The files by which a node or a client speaks TLS.
struct TLSOptions: ParsableArguments {
    @Option(
        help: "PEM file of the own certificate, with its intermediate certificates. Turns TLS on.")
    var tlsCert: String?

    @Option(help: "PEM file of the key of --tls-cert.")
    var tlsKey: String?

    @Option(help: "PEM file of the CAs to accept. Default: the system's CAs.")
    var tlsCA: String?
}

/// How a node proves who it is, and which callers it accepts.
struct SecurityOptions: ParsableArguments {
    @OptionGroup var own: TLSOptions

    @Option(help: "Whether clients need certificates of --tls-ca: none, optional or required.")
    var tlsClientAuth: TLSClientAuthentication = .none

    @Option(help: "PEM file of the certificate for connections between nodes. All nodes need one of --peer-tls-ca.")
    var peerTLSCert: String?

    @Option(help: "PEM file of the key of --peer-tls-cert.")
    var peerTLSKey: String?

    @Option(
        name: .customLong("peer-tls-ca"),
        help: "PEM file of the CA of nodes. Whoever has a certificate of this CA is accepted as a node.")
    var peerTLSCA: String?

    @Option(help: "File with a secret that all nodes share, as an alternative to --peer-tls-cert.")
    var clusterTokenFile: String?

    @Option(help: "File with the roles of callers. Default: everybody may do everything.")
    var accessFile: String?

    var files: SecurityFiles {
        var files = SecurityFiles()
        files.tlsCertificate = own.tlsCert
        files.tlsKey = own.tlsKey
        files.tlsCA = own.tlsCA
        files.clientAuthentication = tlsClientAuth
        files.peerCertificate = peerTLSCert
        files.peerKey = peerTLSKey
        files.peerCA = peerTLSCA
        files.clusterToken = clusterTokenFile
        files.access = accessFile
        return files
    }
}

extension TLSClientAuthentication: ExpressibleByArgument {}

/// How a client command proves who it is, and which CAs it trusts.
struct ClientSecurityOptions: ParsableArguments {
    @Flag(help: "Use TLS, and accept the system's CAs. Implied by --tls-ca and --tls-cert.")
    var tls = false

    @OptionGroup var own: TLSOptions

    @Option(help: "File whose first line is the bearer token. Default: RAFTORAL_TOKEN in the environment.")
    var tokenFile: String?

    var isTLS: Bool { tls || own.tlsCA != nil || own.tlsCert != nil }

    /// `environment` with TLS and the credentials.
    func applied(to environment: Environment) throws(SecurityFailure) -> Environment {
        var files = ClientSecurityFiles()
        files.isTLS = tls
        files.trusted = own.tlsCA
        files.certificate = own.tlsCert
        files.key = own.tlsKey
        files.token = tokenFile
        return try files.applied(
            to: environment, environmentToken: ProcessInfo.processInfo.environment["RAFTORAL_TOKEN"])
    }
}
