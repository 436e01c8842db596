import Glibc
import RaftoralAccess
import RaftoralBase
import RaftoralCluster
import RaftoralReactor
import RaftoralTransport

// A start checks a certificate's key and dates. Its chain and names would fail only when somebody connects.
extension ConfigFindings {
    /// `raftoral config check` warns of a certificate that expires within this time.
    private static let expiryWarningSeconds: Int64 = 14 * 86_400

    /// Who has to accept a certificate.
    private struct Callers {
        var hosts: [String]
        /// Other nodes trust the same CAs as this one. What clients trust is not known.
        var areNodes: Bool
        /// The node also shows the certificate when it calls them.
        var checkClients: Bool
    }

    mutating func checkCertificates(of reading: SecurityReading, _ node: NodeFlags) {
        let (configuration, security) = (node.settings.configuration, node.settings.security)
        let hosts = node.hasAddress ? [configuration.advertised(bound: configuration.address).host] : []
        let isShared = security.peerCertificate == nil && (!configuration.peers.isEmpty || node.settings.standby != nil)
        check(
            reading.server,
            for: Callers(
                hosts: hosts, areNodes: isShared, checkClients: isShared && security.clientAuthentication != .none))
        check(reading.peers, for: Callers(hosts: hosts, areNodes: true, checkClients: true))
        guard let path = configuration.urlCAFile else { return }
        var authorities = TLSCredentials()
        authorities.files.trusted = path
        // libcurl reads this file as it is. The line end keeps an empty one from being skipped.
        attempt {
            authorities.trusted =
                try FileDisk().contents(of: path, byteCountMax: SecurityFiles.fileByteCountMax) + Array("\n".utf8)
        }
        check(authorities, for: Callers(hosts: [], areNodes: false, checkClients: false))
    }

    private mutating func check(_ credentials: TLSCredentials, for callers: Callers) {
        guard credentials != TLSCredentials() else { return }
        let report: CertificateReport
        let now = Int64(time(nil))
        do { report = try CertificateReport(credentials, hosts: callers.hosts, time: now) } catch {
            return addMistake("\(error)")
        }
        for failure in report.failures { addMistake("\(failure)") }
        guard let path = credentials.files.certificates else { return }
        if let expiry = report.expiry, (0..<Self.expiryWarningSeconds).contains(expiry - now) {
            let days = (expiry - now) / 86_400 + 1
            warn("\(path): it expires within \(days) \(days == 1 ? "day" : "days"). Renew it")
        }
        var refusals = report.missingHosts.map {
            "it does not name \($0), the node's address. Add that as an alternative name, or change --advertise-address"
        }
        let authorities = credentials.files.trusted
        if let reason = report.serverRefusal, authorities != nil || callers.areNodes && scope == .node {
            refusals.append(
                "the CAs of \(authorities ?? "the system") refuse it for a server: \(reason). "
                    + "It needs its own CA, its intermediate certificates after it, and the usage serverAuth")
        } else if let reason = report.clientRefusal, report.serverRefusal == nil, callers.checkClients {
            refusals.append("other nodes refuse it for a client: \(reason). Issue it with the usage clientAuth, too")
        }
        for text in refusals {
            if callers.areNodes || scope == .files { addMistake("\(path): \(text)") } else { warn("\(path): \(text)") }
        }
    }
}
