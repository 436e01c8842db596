import Raftoral
import RaftoralAccess
import RaftoralArguments
import RaftoralClientCommands

/// How a node proves who it is, and which callers it accepts.
struct SecurityOptions: ArgumentGroup {
    @Include var peers: PeerSecurityOptions

    @Option(help: "File with the roles of callers. Default: everybody may do everything.", completion: .file)
    var accessFile: String?

    @Option(help: "URL of an OpenID provider, exactly as in its tokens. The node accepts its JWTs.")
    var oidcIssuer: String?

    @Option(help: "The audience that JWTs must have. May be repeated: one of them.")
    var oidcAudience: [String] = []

    @Option(
        help: "File with the public keys of JWTs, as a JWK set. Default: those of --oidc-issuer.", completion: .file)
    var jwksFile: String?

    @Option(
        help: "PEM file of the CAs of the provider's certificate. Default: those of the system.", completion: .file)
    var oidcCA: String?

    @Option(help: "The claim with permissions such as shop:write.")
    var oidcPermissionsClaim = JWTSettings().permissionsClaim

    @Option(help: "The claim with the groups that the access file names.")
    var oidcGroupsClaim = JWTSettings().groupsClaim

    @Option(help: "The provider's client as which the web UI and 'raftoral login' sign people in.")
    var oidcClientID: String?

    @Option(help: "File with the secret of --oidc-client-id, if it has one.", completion: .file)
    var oidcClientSecretFile: String?

    @Option(help: "A scope that a sign-in asks for. May be repeated.")
    var oidcScope: [String] = []

    var files: SecurityFiles {
        var files = peers.files
        files.access = accessFile
        files.jwt.issuer = oidcIssuer
        files.jwt.audiences = oidcAudience
        files.jwt.keySetFile = jwksFile
        files.jwt.caFile = oidcCA
        files.jwt.permissionsClaim = oidcPermissionsClaim
        files.jwt.groupsClaim = oidcGroupsClaim
        files.jwt.clientID = oidcClientID
        files.jwt.clientSecretFile = oidcClientSecretFile
        files.jwt.scopes = oidcScope
        return files
    }
}

/// What a node needs to call other nodes.
struct PeerSecurityOptions: ArgumentGroup {
    @Option(help: Help(TLSHelp.certificate), completion: .file) var tlsCert: String?
    @Option(help: Help(TLSHelp.key), completion: .file) var tlsKey: String?
    @Option(help: Help(TLSHelp.trusted), completion: .file) var tlsCA: String?

    @Option(
        help: "Whether clients need certificates of --tls-ca: none, optional or required.",
        completion: .list(TLSClientAuthentication.names), transform: TLSClientAuthentication.choice)
    var tlsClientAuth: TLSClientAuthentication = .none

    @Option(
        help: "PEM file of the certificate for connections between nodes. All nodes need one of --peer-tls-ca.",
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
