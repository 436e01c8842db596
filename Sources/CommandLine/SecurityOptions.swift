import ArgumentParser
import Raftoral
import RaftoralClientCommands

/// How a node proves who it is, and which callers it accepts.
struct SecurityOptions: ParsableArguments {
    @Option(help: ArgumentHelp(TLSHelp.certificate)) var tlsCert: String?
    @Option(help: ArgumentHelp(TLSHelp.key)) var tlsKey: String?
    @Option(help: ArgumentHelp(TLSHelp.trusted)) var tlsCA: String?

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
        files.tlsCertificate = tlsCert
        files.tlsKey = tlsKey
        files.tlsCA = tlsCA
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
