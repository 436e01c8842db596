import RaftoralArguments
import RaftoralBase
import RaftoralClientCommands
import RaftoralCluster

/// What a node serves on its port besides gRPC.
struct HTTPOptions: ArgumentGroup {
    @Flag("--no-http", help: "Serve neither the HTTP API nor the web UI: only gRPC.")
    var noHTTP = false

    @Option(
        help: """
            An additional name under which browsers and HTTP clients reach the node, such as that of a proxy: HOST or \
            HOST:PORT. May be repeated.
            """)
    var httpHost: [String] = []

    @Option(
        help: """
            HOST:PORT at which people reach the cluster over gRPC, for the commands that the web UI shows. Default: the \
            browser's address, or the node's behind a proxy.
            """, transform: HostPort.argument)
    var publicAddress: HostPort?

    @Option(
        help: Help(
            """
            A codec server that the web UI calls to decode payloads and to encode inputs: URL for all namespaces, or \
            NAMESPACE=URL for one. May be repeated.
            """, valueName: "url"))
    var uiCodecEndpoint: [String] = []

    @Flag(help: "Send the token of the signed-in user to the codec server.")
    var uiCodecPassToken = false

    @Flag(help: "Let the browser send its cookies to the codec server.")
    var uiCodecIncludeCredentials = false

    private func codecServers() throws -> CodecServers {
        try CodecServers(
            endpoints: uiCodecEndpoint, passesToken: uiCodecPassToken, includesCredentials: uiCodecIncludeCredentials)
    }

    /// A node refuses to start with it. `dev` only warns, because it accepts all that Temporal's development server does.
    var codecMistake: String? {
        do { _ = try codecServers() } catch { return "\(error)" }
        return nil
    }

    func brokenRules() -> [String] {
        var broken: [String] = []
        for name in httpHost where name.contains("*") || (HostPort(name) ?? HostPort(name + ":0")) == nil {
            broken.append("--http-host must be HOST or HOST:PORT, without a scheme, path or *, not '\(name)'.")
        }
        return broken
    }

    var flags: [String] {
        var flags = httpHost.map { "--http-host=\($0)" }
        if noHTTP { flags.append("--no-http") }
        if let publicAddress { flags.append("--public-address=\(publicAddress)") }
        guard codecMistake == nil else { return flags }
        flags += uiCodecEndpoint.filter { !$0.isEmpty }.map { "--ui-codec-endpoint=\($0)" }
        if uiCodecPassToken { flags.append("--ui-codec-pass-token") }
        if uiCodecIncludeCredentials { flags.append("--ui-codec-include-credentials") }
        return flags
    }

    func apply(to configuration: inout NodeConfiguration) {
        configuration.servesHTTP = !noHTTP
        configuration.httpHosts = httpHost
        configuration.publicAddress = publicAddress
        configuration.codecServers = (try? codecServers()) ?? CodecServers()
    }
}

extension NodeConfiguration {
    /// Nil: the node serves no page.
    func pageURL(at address: HostPort, usesTLS: Bool) -> String? {
        servesHTTP && servesPage ? "\(usesTLS ? "https" : "http")://\(address)/" : nil
    }
}
