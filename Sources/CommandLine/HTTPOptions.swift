import ArgumentParser
import RaftoralBase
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

    func validate() throws {
        for name in httpHost where name.contains("*") || (HostPort(name) ?? HostPort(name + ":0")) == nil {
            throw ValidationError("--http-host is HOST or HOST:PORT, without a scheme, path or *, not '\(name)'.")
        }
    }

    var flags: [String] { (noHTTP ? ["--no-http"] : []) + httpHost.map { "--http-host=\($0)" } }

    func apply(to configuration: inout NodeConfiguration) {
        configuration.servesHTTP = !noHTTP
        configuration.httpHosts = httpHost
    }
}

extension NodeConfiguration {
    /// Nil: the node serves no page.
    func pageURL(at address: HostPort, usesTLS: Bool) -> String? {
        servesHTTP && servesPage ? "\(usesTLS ? "https" : "http")://\(address)/" : nil
    }
}
