import ArgumentParser
import RaftoralBase
import RaftoralCluster

/// Which URLs a node may call, and where it takes the results.
struct OutsideOptions: ParsableArguments {
    @Option(
        name: .customLong("allow-url"),
        help: ArgumentHelp(
            """
            URLs that Nexus endpoints and callbacks may make this node call, such as https://*.example.com/hooks or \
            http://127.0.0.1:*. May be repeated. Default: none.
            """, valueName: "pattern"))
    var allowedURLs: [String] = []

    @Option(
        name: .customLong("url-ca"),
        help: ArgumentHelp(
            "The authorities (PEM) for the certificates of these URLs. Default: those of the system.", valueName: "file"
        ), completion: .file())
    var caFile: String?

    @Option(
        name: .customLong("advertise-url"),
        help: ArgumentHelp(
            """
            The URL at which external Nexus handlers reach the cluster with their results, such as that of a load \
            balancer. Default: the node's own address.
            """, valueName: "url"))
    var advertisedURL: String?

    func validate() throws {
        var configuration = NodeConfiguration(address: HostPort(host: "", port: 0), dataDirectory: "")
        apply(to: &configuration)
        do { try configuration.checkURLs() } catch { try FlagRules.refuse(error.description) }
    }

    var flags: [String] {
        allowedURLs.map { "--allow-url=\($0)" }
            + [caFile.map { "--url-ca=\($0)" }, advertisedURL.map { "--advertise-url=\($0)" }].compactMap { $0 }
    }

    func apply(to configuration: inout NodeConfiguration) {
        configuration.allowedURLs = allowedURLs
        configuration.urlCAFile = caFile
        configuration.advertisedURL = advertisedURL
    }
}
