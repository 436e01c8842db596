import FoundationEssentials
import RaftoralAccess
import RaftoralArguments
import RaftoralBase
import RaftoralTransfer

/// How `raftoral import` reaches Temporal. None of it concerns the cluster at `--address`.
package struct SourceOptions: ArgumentGroup {
    private static let keyVariable = SettingsEnvironment.sourceKeyVariable

    @Option(help: "The name of the namespace on the source. Default: that of --namespace.")
    package var fromNamespace: String?

    @Flag(help: "Use TLS to the source. Implied by an API key and by the other --from-tls flags.")
    var fromTls = false

    @Option(help: "PEM file of the CAs of the source. Default: the system's CAs.", completion: .file) var fromTlsCA:
        String?
    @Option(help: "PEM file of the client certificate for the source.", completion: .file) var fromTlsCert: String?
    @Option(help: "PEM file of the key of --from-tls-cert.", completion: .file) var fromTlsKey: String?

    @Option(help: "The name that the certificate of the source must have. Default: the host of --from.")
    var fromTlsServerName: String?

    @Option(
        help: "File whose first line is the source's API key. Default: RAFTORAL_FROM_API_KEY in the environment.",
        completion: .file)
    var fromApiKeyFile: String?

    @Option(help: "The maximum number of calls per second to the source. The rate falls while the source throttles.")
    var fromRate = 500

    package init() {}

    package func validate() throws {
        guard (1...1_000_000).contains(fromRate) else {
            throw UsageError("--from-rate must be between 1 and 1000000 calls per second.")
        }
        guard (fromTlsCert == nil) == (fromTlsKey == nil) else {
            throw UsageError("--from-tls-cert and --from-tls-key must be given together.")
        }
    }

    /// `namespace` is the name on the target.
    package func connect(to address: HostPort, namespace: String, _ client: ClusterClient, _ context: TransferContext)
        throws -> TemporalSource
    {
        var files = ClientSecurityFiles()
        (files.trusted, files.certificate, files.key) = (fromTlsCA, fromTlsCert, fromTlsKey)
        (files.serverName, files.token) = (fromTlsServerName, fromApiKeyFile)
        if files.token == nil, let key = ProcessInfo.processInfo.environment[Self.keyVariable], !key.isEmpty {
            (files.token, files.contents) = (Self.keyVariable, [Self.keyVariable: key])
        }
        files.isTLS = fromTls || files.token != nil || files.serverName != nil
        var plain = client.environment
        (plain.network, plain.credentials) = (client.plainNetwork, [])
        return TemporalSource(
            address: address, namespace: fromNamespace ?? namespace, environment: try files.applied(to: plain),
            callsPerSecond: fromRate, timeout: .seconds(client.options.timeout), context: context)
    }
}
