import RaftoralBase
import RaftoralTransport

/// One issuer's settings, with the contents of its files.
package struct TrustedIssuer: Sendable, Equatable {
    /// The issuers whose JWTs a node accepts.
    static let issuerCountMax = 16

    package let settings: JWTSettings
    /// From `keySetFile`. They count only when access control is made; `KeyRefresh` brings later ones.
    var keys: KeySet?
    package private(set) var authorities: [UInt8]?
    package private(set) var clientSecret: String?
    package private(set) var deviceClientSecret: String?
    package private(set) var token: String?
    private(set) var userInfoKeys: [[UInt8]] = []

    package init(_ settings: JWTSettings, keys: KeySet?) {
        self.settings = settings
        self.keys = keys
    }

    /// Continues after a file that is unusable. Blocks.
    init(_ settings: JWTSettings, from disk: any Disk, failures: inout [SecurityFailure]) {
        func secret(_ path: String?) -> String? {
            guard let path else { return nil }
            do throws(SecurityFailure) {
                if let first = try SecurityFile.text(path, disk).lines.first { return first }
                throw SecurityFailure(description: "\(path) holds no secret")
            } catch { failures.append(error) }
            return nil
        }
        self.settings = settings
        do { authorities = try Self.authorities(in: settings.caFile, disk) } catch { failures.append(error) }
        do { keys = try settings.loadKeys(from: disk) } catch { failures.append(error) }
        clientSecret = secret(settings.clientSecretFile)
        deviceClientSecret = secret(settings.deviceClientSecretFile)
        token = secret(settings.tokenFile)
        guard let path = settings.userInfoKeyFile else { return }
        do { userInfoKeys = try SecurityFiles.tokens(in: path, disk).map { Digest.sha256(Array($0.utf8)) } } catch {
            failures.append(error)
        }
    }

    private static func authorities(in path: String?, _ disk: any Disk) throws(SecurityFailure) -> [UInt8]? {
        guard let path else { return nil }
        let pem = try SecurityFile.pem(SecurityFile.read(path, disk), of: path)
        guard String(decoding: pem, as: UTF8.self).contains("CERTIFICATE-----") else {
            throw SecurityFailure(description: "--oidc-ca \(path) holds no certificate: save it as PEM")
        }
        return pem
    }
}

extension SecurityFiles {
    /// People sign in at the first one.
    package var issuers: [JWTSettings] { ([jwt] + furtherIssuers).filter(\.isEnabled) }

    var issuerFailures: [SecurityFailure] {
        var texts: [String] = []
        let names = ([jwt] + furtherIssuers).map(\.issuer)
        if names.count > 1, names.contains(nil) || Set(names).count < names.count {
            texts.append(
                "several issuers need different values of --oidc-issuer: give each once, followed by its own flags")
        }
        if names.count > TrustedIssuer.issuerCountMax {
            texts.append("give at most \(TrustedIssuer.issuerCountMax) of --oidc-issuer")
        }
        for further in furtherIssuers where further.hasSignInSettings || further.clientID != nil {
            texts.append(
                "people sign in only at the first --oidc-issuer, but the flags of sign-ins follow \(further.issuer ?? ""): change the order"
            )
        }
        return ([jwt] + furtherIssuers).flatMap(\.flagFailures) + texts.map(SecurityFailure.init)
    }
}
