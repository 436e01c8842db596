import RaftoralArguments
import RaftoralBase
import RaftoralCluster

/// Which URLs a node may call, and where it takes the results.
struct OutsideOptions: ArgumentGroup {
    @Option(
        "--allow-url",
        help: Help(
            """
            URLs that Nexus endpoints and callbacks may make this node call, such as https://*.example.com/hooks or \
            http://127.0.0.1:*. May be repeated. Default: none.
            """, valueName: "pattern"))
    var allowedURLs: [String] = []

    @Option(
        "--url-ca",
        help: Help(
            "The authorities (PEM) for the certificates of these URLs. Default: those of the system.", valueName: "file"
        ), completion: .file)
    var caFile: String?

    @Option(
        "--advertise-url",
        help: Help(
            """
            The URL at which external Nexus handlers reach the cluster with their results, such as that of a load \
            balancer. Default: the node's own address.
            """, valueName: "url"))
    var advertisedURL: String?

    func brokenRules() -> [String] {
        var broken: [String] = []
        var configuration = NodeConfiguration(address: HostPort(host: "", port: 0), dataDirectory: "")
        apply(to: &configuration)
        do { try configuration.checkURLs() } catch { broken.append(error.description) }
        return broken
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
