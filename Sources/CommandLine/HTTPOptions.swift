import ArgumentParser
import RaftoralBase
import RaftoralClientCommands
import RaftoralCluster

/// What a node serves on its port besides gRPC.
struct HTTPOptions: ParsableArguments {
    @Flag(name: .customLong("no-http"), help: "Serve neither the HTTP API nor the page: only gRPC.")
    var noHTTP = false

    @Option(
        help: """
            A further name under which browsers and HTTP clients reach the node, such as that of a proxy: HOST or \
            HOST:PORT. May be repeated.
            """)
    var httpHost: [String] = []

    @Option(
        help: """
            HOST:PORT at which people reach the cluster over gRPC, for the commands that the web UI shows. Default: the \
            browser's address, or the node's behind a proxy.
            """, transform: HostPort.argument)
    var publicAddress: HostPort?

    func validate() throws {
        for name in httpHost where name.contains("*") || (HostPort(name) ?? HostPort(name + ":0")) == nil {
            try FlagRules.refuse("--http-host is HOST or HOST:PORT, without a scheme, path or *, not '\(name)'.")
        }
    }

    var flags: [String] {
        let address = publicAddress.map { ["--public-address=\($0)"] } ?? []
        return (noHTTP ? ["--no-http"] : []) + httpHost.map { "--http-host=\($0)" } + address
    }

    func apply(to configuration: inout NodeConfiguration) {
        configuration.servesHTTP = !noHTTP
        configuration.httpHosts = httpHost
        configuration.publicAddress = publicAddress
    }
}

extension NodeConfiguration {
    /// Nil: the node serves no page.
    func pageURL(at address: HostPort, usesTLS: Bool) -> String? {
        servesHTTP && servesPage ? "\(usesTLS ? "https" : "http")://\(address)/" : nil
    }
}
