import RaftoralBase
import RaftoralTransport

/// Why security files cannot be used. Says nothing of what is secret in them.
public struct SecurityFailure: Error, Equatable, Sendable, CustomStringConvertible {
    public var description: String
    /// Replaces a description that quotes the file, for callers who may not read it. A token may have been pasted there.
    package var summary: String?

    /// Only this line of the access file is wrong, and the others can apply.
    package var isOfLine = false
    private var isAboutTLS = false

    package init(description: String) { self.description = description }

    package init(_ failure: TLSFailure) {
        description = "TLS: \(failure)"
        isAboutTLS = true
    }

    /// The description with hints, for the operator of a node that cannot start.
    package var explanation: String {
        guard isAboutTLS else {
            return """
                \(description).
                  • docs/operating/security.md describes the files. 'raftoral token create' prints a line for the access file.
                """
        }
        return """
            \(description).
              • 'openssl x509 -in FILE -noout -text' shows what a certificate says, until when it holds and for whom.
              • docs/operating/deploying.md has the commands that make a CA and certificates.
            """
    }
}

/// Reads one file with certificates, a key, tokens or access rules.
package enum SecurityFile {
    /// A file with certificates, a key, tokens or access rules.
    package static let byteCountMax = 1 << 20

    package static func text(_ path: String, _ disk: any Disk) throws(SecurityFailure) -> SavedText {
        let bytes = try read(path, disk)
        do throws(SavedText.Malformed) {
            return try SavedText(decoding: bytes)
        } catch {
            throw SecurityFailure(description: "\(path): \(error)")
        }
    }

    /// Of PEM files. The trusted CAs are those of the system when no file of them is given.
    static func credentials(
        certificate: String?, key: String?, trusted: String?, _ disk: any Disk, contents: [String: String] = [:]
    ) throws(SecurityFailure) -> TLSCredentials {
        func pem(_ path: String?) throws(SecurityFailure) -> [UInt8] {
            guard let path else { return [] }
            if let text = contents[path] { return try Self.pem(Array(text.utf8), of: path) }
            return try Self.pem(read(path, disk), of: path)
        }
        var credentials = TLSCredentials(
            certificates: try pem(certificate), privateKey: try pem(key), trusted: try pem(trusted))
        credentials.files = TLSCredentials.Files(certificates: certificate, privateKey: key, trusted: trusted)
        return credentials
    }

    /// The bytes of a PEM file as OpenSSL reads them: without indentation and empty lines.
    package static func pem(_ bytes: [UInt8], of path: String) throws(SecurityFailure) -> [UInt8] {
        do throws(SavedText.Malformed) {
            return try SavedText(decoding: bytes).lines.flatMap { Array("\($0)\n".utf8) }
        } catch {
            // OpenSSL skips the comments around certificates, so they may have any encoding.
            if bytes.contains("-----BEGIN ".utf8) { return bytes }
            throw SecurityFailure(
                description:
                    "\(path) is not in PEM form, but binary, such as DER, or UTF-16 without a byte-order mark: "
                    + "save it as PEM in UTF-8")
        }
    }

    package static func read(_ path: String, _ disk: any Disk) throws(SecurityFailure) -> [UInt8] {
        do throws(DiskError) {
            return try disk.contents(of: path, byteCountMax: byteCountMax)
        } catch {
            throw SecurityFailure(description: "\(error)")
        }
    }
}
