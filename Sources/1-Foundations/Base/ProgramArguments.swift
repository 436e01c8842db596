import RaftoralLibC

/// What the program was started with.
///
/// `CommandLine.arguments` searches for it beside the environment, and finds nothing when a preloaded library has changed the
/// environment before the program began. It also replaces bytes that are not UTF-8 silently.
package enum ProgramArguments {
    package struct Malformed: Error, CustomStringConvertible {
        package var description: String
    }

    /// The name of the program, and its arguments.
    package static func read() throws(Malformed) -> [String] {
        guard let bytes = commandLine() else { return CommandLine.arguments }
        let all = try parse(bytes)
        // Started by way of the dynamic loader, the program has the loader's arguments before its own.
        let ownCount = CommandLine.arguments.count
        return ownCount > 0 ? all.suffix(ownCount) : all
    }

    /// Each argument ends with a NUL.
    static func parse(_ bytes: [UInt8]) throws(Malformed) -> [String] {
        var arguments: [String] = []
        for (index, part) in bytes.split(separator: 0, omittingEmptySubsequences: false).dropLast().enumerated() {
            guard let text = String(validating: part, as: UTF8.self) else {
                let shown = String(decoding: part, as: UTF8.self)
                throw Malformed(description: "Argument \(index), '\(shown)', holds bytes that are not UTF-8 text.")
            }
            arguments.append(text)
        }
        return arguments
    }

    /// Nil without /proc, or when a library has replaced what it says.
    private static func commandLine() -> [UInt8]? {
        let descriptor = open("/proc/self/cmdline", O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        var bytes: [UInt8] = []
        var piece = [UInt8](repeating: 0, count: 64 << 10)
        while true {
            let count = RaftoralLibC.read(descriptor, &piece, piece.count)
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { return nil }
            if count == 0 { break }
            bytes += piece[..<count]
        }
        return bytes.last == 0 ? bytes : nil
    }
}
