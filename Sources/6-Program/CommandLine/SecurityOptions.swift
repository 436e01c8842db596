import Raftoral
import RaftoralAccess
import RaftoralArguments
import RaftoralClientCommands

/// How a node proves who it is, and which callers it accepts.
struct SecurityOptions: ArgumentGroup {
    @Include var peers: PeerSecurityOptions

    @Option(help: "File with the roles of callers. Default: everybody may do everything.", completion: .file)
    var accessFile: String?

    @Include var issuers: IssuerOptions

    var files: SecurityFiles {
        var files = peers.files
        files.access = accessFile
        files.jwt = issuers.all[0]
        files.furtherIssuers = Array(issuers.all.dropFirst())
        return files
    }
}

/// What a node needs to call other nodes.
struct PeerSecurityOptions: ArgumentGroup {
    @Option(help: Help(TLSHelp.certificate), completion: .file) var tlsCert: String?
    @Option(help: Help(TLSHelp.key), completion: .file) var tlsKey: String?
    @Option(help: Help(TLSHelp.trusted), completion: .file) var tlsCA: String?

    @Option(
        help: "Whether clients need certificates signed by --tls-ca: none, optional or required.",
        completion: .list(TLSClientAuthentication.names), transform: TLSClientAuthentication.choice)
    var tlsClientAuth: TLSClientAuthentication = .none

    @Option(
        help: "PEM file of the certificate for connections between nodes. Each node needs one signed by --peer-tls-ca.",
        completion: .file)
    var peerTLSCert: String?

    @Option(help: "PEM file of the key of --peer-tls-cert.", completion: .file)
    var peerTLSKey: String?

    @Option(
        "--peer-tls-ca",
        help: "PEM file of the CA of nodes. Whoever has a certificate of this CA is accepted as a node.",
        completion: .file)
    var peerTLSCA: String?

    @Option(help: "File with a secret that all nodes share, as an alternative to --peer-tls-cert.", completion: .file)
    var clusterTokenFile: String?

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
        return files
    }
}
