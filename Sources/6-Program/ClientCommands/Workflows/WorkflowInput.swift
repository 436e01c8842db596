import Glibc
import RaftoralAccess
import RaftoralArguments
import RaftoralBase
import RaftoralReactor

/// The input of a workflow, from a flag or a file.
enum WorkflowInput {
    static func argument(_ text: String, of flag: String = "--input") throws -> JSONText {
        do throws(JSONText.Malformed) {
            return try JSONText(text)
        } catch {
            let shown = text.count > 200 ? text.prefix(200) + "…" : text[...]
            let hint = text.first?.isLetter == true ? "\n  • A string needs double quotes: \(flag) '\"text\"'" : ""
            throw UsageError("\(flag) is not JSON: \(String(shown).escapingControls())\n  • \(error)\(hint)")
        }
    }

    /// `null` without either.
    static func read(_ argument: String?, orFile path: String?) throws(ClientFailure) -> JSONText {
        let name = path == "-" ? "standard input" : path ?? "--input"
        do {
            guard let path else { return try JSONText(argument ?? "null") }
            let bytes = try path == "-" ? standardInput() : FileDisk().contents(of: path, byteCountMax: byteCountMax)
            return try JSONText(SavedText(decoding: bytes).text)
        } catch let error as JSONText.Malformed {
            throw ClientFailure("\(name) is not JSON: \(error)")
        } catch let error as SavedText.Malformed {
            throw ClientFailure("\(name): \(error)")
        } catch let error as ClientFailure {
            throw error
        } catch {
            throw ClientFailure("\(error)")
        }
    }

    /// An input file that a command reads. No node accepts as much.
    private static let byteCountMax = 2 * Limits().workflow.payloadByteCountMax

    /// Waits for whoever writes there, for as long as it takes.
    private static func standardInput() throws(ClientFailure) -> [UInt8] {
        var bytes: [UInt8] = []
        var piece = [UInt8](repeating: 0, count: 64 << 10)
        while true {
            let count = Glibc.read(STDIN_FILENO, &piece, piece.count)
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { throw ClientFailure("cannot read standard input") }
            if count == 0 { return bytes }
            bytes += piece[..<count]
            guard bytes.count <= byteCountMax else {
                throw ClientFailure("standard input has more than \(byteCountMax) bytes")
            }
        }
    }
}
