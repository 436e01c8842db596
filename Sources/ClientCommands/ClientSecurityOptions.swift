import ArgumentParser
import FoundationEssentials
import RaftoralAccess
import RaftoralBase

/// The files by which a node or a client speaks TLS.
package struct TLSOptions: ParsableArguments {
    @Option(
        help: "PEM file of the own certificate, with its intermediate certificates. Turns TLS on.")
    package var tlsCert: String?

    @Option(help: "PEM file of the key of --tls-cert.")
    package var tlsKey: String?

    @Option(help: "PEM file of the CAs to accept. Default: the system's CAs.")
    package var tlsCA: String?

    package init() {}
}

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
