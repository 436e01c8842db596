import Glibc
import RaftoralAccess
import RaftoralArguments
import RaftoralBase
import RaftoralTransport

/// `raftoral token …`
package struct TokenCommand: NamedCommand {
    package static let info = CommandInfo(
        name: "token", summary: "Create access tokens.", subcommands: [Create.self])

    struct Create: ProgramCommand {
        static let info = CommandInfo(
            name: "create", summary: "Print a new token, and its line for the access file.",
            details: "This command works offline. The token works once the line is in the --access-file of the nodes.")

        @Argument(help: "The name of the token's holder, as the nodes log it.") var name = "caller"
        @Option(
            help:
                "reader, application, operator, worker, backup or admin; ROLE:NAMESPACE for one namespace. May be repeated."
        )
        var role = ["reader"]
        @Option(
            help: .duration("The time after which nodes refuse it, such as 90d. Default: never."),
            transform: TimeSpan.argument)
        var expiresIn: TimeSpan?
        @Option(
            help: "A new file for the token, which only you can read. Then only the line is printed.",
            completion: .file)
        var save: String?
        @Option("--output -o", help: "The output format.") var output = OutputFormat.table

        func validate() throws {
            for word in [name] + role
            where word.isEmpty || word != word.escapingControls()
                || word.contains(where: { $0.isWhitespace || $0 == "#" })
            {
                throw UsageError("A name or role must be one word without #, not '\(word.escapingControls())'.")
            }
            do throws(AccessPolicy.Malformed) {
                _ = try AccessPolicy(parsing: line(for: ""))
            } catch {
                throw UsageError("--role: \(error.reason).")
            }
        }

        func run() throws {
            let token = Self.makeSecret()
            let line = line(for: token)
            if let save {
                try write(token, to: save)
                return Console.answer(output, ["file": save, "line": line], line)
            }
            guard output == .table else { return Console.json(["token": token, "line": line]) }
            Console.out("The token, for RAFTORAL_TOKEN or TEMPORAL_API_KEY. It is stored nowhere:\n\(token)\n")
            Console.out("Its line, for the access file of every node:\n\(line)")
        }

        private func line(for token: String) -> String {
            let digest = Digest.sha256(Array(token.utf8)).hexadecimal
            let expiry = expiresIn.map { " expires=" + CivilDate.text(seconds: Int64(time(nil)) + $0.seconds) } ?? ""
            return "token \(name) sha256:\(digest) \(role.joined(separator: " "))\(expiry)"
        }

        private func write(_ token: String, to path: String) throws(ExitCode) {
            let bytes = Array((token + "\n").utf8)
            let descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
            defer { if descriptor >= 0 { close(descriptor) } }
            if descriptor >= 0, Glibc.write(descriptor, bytes, bytes.count) == bytes.count { return }
            Console.fail(
                "cannot write \(path): \(String(cString: strerror(errno)))\n  • --save needs a writable path that does not exist yet."
            )
            if descriptor >= 0 { unlink(path) }
            throw ExitCode(ClientExit.failed.rawValue)
        }

        /// The default generator is cryptographically secure: getrandom(2).
        static func makeSecret() -> String { (0..<32).map { _ in UInt8.random(in: .min ... .max) }.hexadecimal }
    }
}
