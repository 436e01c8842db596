import ArgumentParser
import FoundationEssentials
import RaftoralAccess
import RaftoralBase

/// The help of the files by which a node or a client speaks TLS.
///
/// They are no option group: in a debug build, each level of nested groups multiplies the time of ArgumentParser's checks.
package enum TLSHelp {
    package static let certificate =
        "PEM file of the certificate to present, with its intermediate certificates. Turns TLS on."
    package static let key = "PEM file of the key of --tls-cert."
    package static let trusted = "PEM file of the CAs to accept. Default: the system's CAs."
}

/// A variable of Temporal's environment configuration that holds a token or PEM text, in the place of a file.
package enum VariableFile {
    package static func path(_ variable: String) -> String { "$" + variable }

    package static func isOne(_ path: String) -> Bool { path.hasPrefix("$TEMPORAL_") }
}

/// How a client command proves who it is, and which CAs it trusts.
package struct ClientSecurityOptions: ParsableArguments {
    @Flag(help: "Use TLS, and accept the system's CAs. Implied by --tls-ca and --tls-cert.")
    var tls = false

    @Option(help: ArgumentHelp(TLSHelp.certificate), completion: .file()) var tlsCert: String?
    @Option(help: ArgumentHelp(TLSHelp.key), completion: .file()) var tlsKey: String?
    @Option(help: ArgumentHelp(TLSHelp.trusted), completion: .file()) var tlsCA: String?

    @Option(help: "The name that the certificates of nodes must have. Turns TLS on. Default: the host that is called.")
    var tlsServerName: String?

    @Option(
        help: "File whose first line is the bearer token. Default: RAFTORAL_TOKEN in the environment.",
        completion: .file())
    var tokenFile: String?

    package init() {}

    package var isTLS: Bool { tls || tlsCA != nil || tlsCert != nil || tlsServerName != nil }

    /// `environment` with TLS and the credentials.
    package func applied(to environment: Environment) throws(SecurityFailure) -> Environment {
        var files = ClientSecurityFiles()
        files.isTLS = isTLS
        files.serverName = tlsServerName
        files.trusted = tlsCA
        files.certificate = tlsCert
        files.key = tlsKey
        files.token = tokenFile
        let variables = ProcessInfo.processInfo.environment
        for case let path? in [tlsCA, tlsCert, tlsKey, tokenFile] where VariableFile.isOne(path) {
            files.contents[path] = variables[String(path.dropFirst())]
        }
        return try files.applied(to: environment, environmentToken: variables["RAFTORAL_TOKEN"])
    }
}
