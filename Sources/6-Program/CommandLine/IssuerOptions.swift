import RaftoralAccess
import RaftoralArguments
import RaftoralClientCommands

/// The issuers of JWTs. Each flag belongs to the `--oidc-issuer` before it, or else to the first one.
struct IssuerOptions: ArgumentGroup {
    @Option(
        help:
            "URL of an OpenID provider, exactly as in its tokens. The node accepts its JWTs. May be repeated, each followed by its own flags. People sign in at the first."
    )
    var oidcIssuer: String?

    @Option(help: "The audience that JWTs must have. If repeated, any one of them is accepted.")
    var oidcAudience: [String] = []

    @Option(
        help: "File with the public keys of JWTs, as a JWK set. Default: those of --oidc-issuer.", completion: .file)
    var jwksFile: String?

    @Option(
        help: "PEM file of the CAs of the provider's certificate. Default: those of the system.", completion: .file)
    var oidcCA: String?

    @Option(help: "The claim with permissions such as shop:write. Further issuers have none unless you name it.")
    var oidcPermissionsClaim = JWTSettings().permissionsClaim

    @Option(
        help: "The claim with the groups that the access file names. Claims may be paths, such as realm_access.roles.")
    var oidcGroupsClaim = JWTSettings().groupsClaim

    @Option(help: "The OAuth client id that the web UI and 'raftoral login' use for sign-in.")
    var oidcClientID: String?

    @Option(help: "File with the secret of --oidc-client-id, if it has one.", completion: .file)
    var oidcClientSecretFile: String?

    @Option(help: "A scope that a sign-in asks for. May be repeated.")
    var oidcScope: [String] = []

    @Option(help: "The claim that must have --oidc-audience.")
    var oidcAudienceClaim = JWTSettings().audienceClaim

    @Option(help: "The claim that names a caller in histories and logs. Choose one that people cannot change.")
    var oidcNameClaim = JWTSettings().nameClaim

    @Option(
        help: "An extra parameter for sign-in requests, as NAME=VALUE. An empty value removes one. May be repeated.")
    var oidcParameter: [String] = []

    @Option(
        help: "Which sign-ins ask for offline access. Default: as --oidc-scope says, or else only 'raftoral login'.")
    var oidcOfflineAccess: JWTSettings.OfflineAccess?

    @Option(help: "The client for 'raftoral login --device', if the provider demands another one.")
    var oidcDeviceClientID: String?

    @Option(help: "File with the secret of --oidc-device-client-id, if it has one.", completion: .file)
    var oidcDeviceClientSecretFile: String?

    @Option(
        help: "File with a secret of all nodes, to sign claims from UserInfo. Default: --cluster-token-file.",
        completion: .file)
    var oidcUserinfoKeyFile: String?

    @Option(help: "HTTP proxy for calls to the provider: http://[USER:PASSWORD@]HOST:PORT.")
    var oidcProxy: String?

    @Option(
        help: "File with a bearer token for fetching the provider's keys, as Kubernetes demands it.", completion: .file)
    var oidcTokenFile: String?

    /// Never empty.
    var all: [JWTSettings] {
        let starts = [0] + $oidcIssuer.dropFirst().map(\.position)
        return zip(starts, starts.dropFirst() + [.max]).map { settings(in: $0..<$1) }
    }

    private func settings(in positions: Range<Int>) -> JWTSettings {
        func values(_ flag: [Occurrence]) -> [String] { flag.filter { positions.contains($0.position) }.map(\.text) }
        var settings = JWTSettings()
        settings.issuer = values($oidcIssuer).last
        settings.keySetFile = values($jwksFile).last
        settings.caFile = values($oidcCA).last
        settings.clientID = values($oidcClientID).last
        settings.clientSecretFile = values($oidcClientSecretFile).last
        settings.deviceClientID = values($oidcDeviceClientID).last
        settings.deviceClientSecretFile = values($oidcDeviceClientSecretFile).last
        settings.userInfoKeyFile = values($oidcUserinfoKeyFile).last
        settings.proxy = values($oidcProxy).last
        settings.tokenFile = values($oidcTokenFile).last
        settings.permissionsClaim = values($oidcPermissionsClaim).last ?? settings.permissionsClaim
        settings.groupsClaim = values($oidcGroupsClaim).last ?? settings.groupsClaim
        settings.audienceClaim = values($oidcAudienceClaim).last ?? settings.audienceClaim
        settings.nameClaim = values($oidcNameClaim).last ?? settings.nameClaim
        settings.audiences = values($oidcAudience)
        settings.scopes = values($oidcScope)
        settings.parameters = values($oidcParameter)
        settings.offlineAccess = values($oidcOfflineAccess).last.flatMap { .init(argument: $0) }
        // This claim can grant every role, so an issuer that is added for workers must not get it unasked.
        settings.readsPermissions = positions.lowerBound == 0 || !values($oidcPermissionsClaim).isEmpty
        return settings
    }
}

extension JWTSettings.OfflineAccess: ArgumentValue {
    package init?(argument: String) {
        guard let choice = try? Self.choice(argument) else { return nil }
        self = choice
    }

    package static var choices: [String] { names }
}
