import RaftoralBase
import RaftoralCredentials
import RaftoralReactor

/// What the `AWS_*` variables and the files of AWS's tools say. A variable overrides the profile, and an empty one counts as unset.
struct AWSSettings: Sendable {
    /// A file with AWS's profiles, or with a web identity token.
    static let awsFileByteCountMax = 1 << 20

    let variables: [String: String]
    private let profileName: String
    private let profile: [String: String]
    private let services: [String: String]
    /// The files that were looked for, for messages.
    private let paths: String

    /// Reads the files, and so blocks.
    /// - Parameter awaitsCredentials: the credentials file may be half written.
    init(_ all: [String: String], awaitsCredentials: Bool = false) throws(ObjectStoreError) {
        let variables = all.filter { !$0.value.isEmpty }
        var paths: [String] = []
        func file(_ variable: String, _ usual: String) throws(ObjectStoreError) -> ProfileFile {
            let path = Self.expanded(variables[variable] ?? "~/.aws/\(usual)", variables)
            paths.append(path)
            // A service often has a home that it may not enter, and gets all its settings from variables.
            let absences: [DiskError.Kind] = variables[variable] == nil ? [.notFound, .permissionDenied] : [.notFound]
            guard let text = try Self.text(path, unless: absences) else { return ProfileFile() }
            return try ProfileFile(text, path: path)
        }
        var credentials: [String: [String: String]] = [:]
        do { credentials = try file("AWS_SHARED_CREDENTIALS_FILE", "credentials").sections } catch {
            if !awaitsCredentials { throw error }
        }
        let config = try file("AWS_CONFIG_FILE", "config").sections
        let name = variables["AWS_PROFILE"] ?? variables["AWS_DEFAULT_PROFILE"] ?? "default"
        var configured = config["profile " + name] ?? (name == "default" ? config[name] : nil)
        self.paths = paths.joined(separator: " or ")
        guard awaitsCredentials || name == "default" || configured != nil || credentials[name] != nil else {
            throw ObjectStoreError(.refused, "the profile \(name.quoted) is not in \(self.paths): correct AWS_PROFILE")
        }
        // A token belongs to the key in its own file.
        if credentials[name]?["aws_access_key_id"] != nil { configured?["aws_session_token"] = nil }
        profile = (configured ?? [:]).merging(credentials[name] ?? [:]) { $1 }
        if let wanted = profile["services"], config["services " + wanted] == nil {
            throw ObjectStoreError(
                .refused, "\(paths[1]) lacks the services \(wanted.quoted) of the profile \(name.quoted): add them")
        }
        services = profile["services"].flatMap { config["services " + $0] } ?? [:]
        (self.variables, profileName) = (variables, name)
    }

    static func text(_ path: String, unless absences: [DiskError.Kind] = []) throws(ObjectStoreError) -> SavedText? {
        let bytes: [UInt8]
        do { bytes = try FileDisk().contents(of: path, byteCountMax: awsFileByteCountMax) } catch {
            if absences.contains(error.kind) { return nil }
            throw ObjectStoreError(.refused, "\(error)")
        }
        do { return try SavedText(decoding: bytes) } catch { throw ObjectStoreError(.refused, "\(path): \(error)") }
    }

    private static func expanded(_ path: String, _ variables: [String: String]) -> String {
        path.hasPrefix("~/") ? (variables["HOME"] ?? "/nonexistent") + path.dropFirst() : path
    }

    private func setting(_ name: String) -> String? { variables["AWS_" + name.uppercased()] ?? profile[name] }

    private func isOn(_ name: String) -> Bool { setting(name)?.lowercased() == "true" }

    // MARK: - Endpoints

    var caBundle: String? { setting("ca_bundle").map { Self.expanded($0, variables) } }

    var addressingStyle: String? { variables["AWS_S3_ADDRESSING_STYLE"] ?? profile["s3.addressing_style"] }

    func region() throws(ObjectStoreError) -> String {
        let region = variables["AWS_REGION"] ?? variables["AWS_DEFAULT_REGION"] ?? profile["region"] ?? "us-east-1"
        // It becomes a label of a host name.
        guard OutsideURL.escaped(region) == region, !region.contains(".") else {
            throw ObjectStoreError(
                .refused, "\(region.quoted) is no region: set AWS_REGION to one such as eu-central-1")
        }
        return region
    }

    /// The order is that of "Service-specific endpoints" in the AWS SDKs and Tools Reference Guide.
    func givenEndpoint(of service: String) -> String? {
        guard !isOn("ignore_configured_endpoint_urls") else { return nil }
        let variable = variables["AWS_ENDPOINT_URL_" + service.uppercased()] ?? variables["AWS_ENDPOINT_URL"]
        let key = service + ".endpoint_url"
        return variable ?? services[key] ?? profile[key] ?? profile["endpoint_url"]
    }

    func endpoint(of service: String) throws(ObjectStoreError) -> OutsideURL {
        let text = if let given = givenEndpoint(of: service) { given } else { try amazonEndpoint(of: service) }
        do throws(OutsideFailure) {
            let url = try OutsideURL(text)
            guard url.query.isEmpty else { throw OutsideFailure("it cannot have a query") }
            return url
        } catch {
            throw ObjectStoreError(
                .refused,
                "the endpoint of \(service.uppercased()) is wrong: \(error). Correct AWS_ENDPOINT_URL or the profile's endpoint_url"
            )
        }
    }

    private static let partitionDomains = [
        "cn-": "amazonaws.com.cn", "eusc-": "amazonaws.eu", "us-iso-": "c2s.ic.gov", "us-isob-": "sc2s.sgov.gov",
        "us-isof-": "csp.hci.ic.gov", "eu-isoe-": "cloud.adc-e.uk",
    ]

    private func amazonEndpoint(of service: String) throws(ObjectStoreError) -> String {
        let region = try region()
        let domain = Self.partitionDomains.first { region.hasPrefix($0.key) }?.value ?? "amazonaws.com"
        // In GovCloud the ordinary endpoint of STS is the one for FIPS.
        let fips = isOn("use_fips_endpoint") && !(service == "sts" && region.hasPrefix("us-gov-")) ? "-fips" : ""
        let stack = service == "s3" && isOn("use_dualstack_endpoint") ? ".dualstack" : ""
        return "https://\(service)\(fips)\(stack).\(region).\(domain)"
    }

    // MARK: - Credentials

    enum Identity: Sendable {
        case key(AWSCredentials)
        case web(WebIdentity)
    }

    /// Reads the file of a token, and so blocks.
    func identity() throws(ObjectStoreError) -> Identity {
        if let key = try key(in: "the environment", variables, { $0.uppercased() }) { return .key(key) }
        if let file = setting("web_identity_token_file") {
            return .web(try webIdentity(Self.expanded(file, variables)))
        }
        let place = "the profile \(profileName.quoted) of \(paths)"
        // The key of a profile with a role is not the identity that its user means.
        if profile["role_arn"] == nil, let key = try key(in: place, profile, { $0 }) { return .key(key) }
        let others = ["role_arn", "credential_process", "sso_session", "sso_start_url", "login_session"]
        let problem =
            others.first { profile[$0] != nil }.map { "\(place) gets its credentials by \($0), which is not supported" }
            ?? "there are no credentials for S3 in the environment, and none could be read from \(place)"
        throw ObjectStoreError(
            .refused,
            problem
                + ". Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE. "
                + "The metadata services of instances and containers are never asked")
    }

    private func key(in place: String, _ values: [String: String], _ spelled: (String) -> String)
        throws(ObjectStoreError) -> AWSCredentials?
    {
        let names = ["aws_access_key_id", "aws_secret_access_key", "aws_session_token"].map(spelled)
        // Secrets that were made from files often end with a line break.
        let found = names.map { name in values[name].map { $0.filter { !$0.isNewline } } }
        if found[0] == nil, found[1] == nil { return nil }
        guard let id = found[0], let secret = found[1] else {
            throw ObjectStoreError(.refused, "\(place) has only one of \(names[0]) and \(names[1]): set both")
        }
        guard let key = AWSCredentials(id: id, secret: secret, token: found[2]) else {
            throw ObjectStoreError(
                .refused, "\(names[0]) or \(names[2]) in \(place) has a space or an unusual character: copy it again")
        }
        return key
    }

    private func webIdentity(_ file: String) throws(ObjectStoreError) -> WebIdentity {
        guard let role = setting("role_arn") else {
            throw ObjectStoreError(.refused, "the web identity token \(file) needs a role: set AWS_ROLE_ARN")
        }
        // A token for another store must not go to Amazon by default.
        guard givenEndpoint(of: "s3") == nil || givenEndpoint(of: "sts") != nil else {
            throw ObjectStoreError(
                .refused,
                "only S3 has an endpoint: set AWS_ENDPOINT_URL_STS to the one that takes the web identity token")
        }
        guard let token = try Self.text(file)?.lines.joined(), !token.isEmpty else {
            throw ObjectStoreError(.refused, "\(file) holds no web identity token: check AWS_WEB_IDENTITY_TOKEN_FILE")
        }
        return WebIdentity(
            endpoint: try endpoint(of: "sts"), role: role, session: setting("role_session_name") ?? "raftoral",
            token: token)
    }
}
