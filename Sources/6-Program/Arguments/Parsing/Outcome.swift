import Glibc
import RaftoralBase
import RaftoralTelemetry

/// How the program ends.
package struct Outcome {
    package let code: ExitCode
    /// For standard output after a success, otherwise for standard error.
    package var lines: [String]

    package init(_ code: ExitCode, _ lines: [String] = []) {
        self.code = code
        self.lines = lines
    }

    package func exit() -> Never {
        let descriptor = code == .success ? STDOUT_FILENO : STDERR_FILENO
        let marked = code == .success ? lines : lines.map { Journal.marked($0, as: .error) }
        var rest = Array(marked.map { $0 + "\n" }.joined().utf8)[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { write(descriptor, $0.baseAddress, $0.count) }
            if count < 0, errno == EAGAIN {
                var writable = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
                poll(&writable, 1, -1)
            } else if count < 0, errno != EINTR {
                break
            }
            rest = rest.dropFirst(max(count, 0))
        }
        Glibc.exit(code.rawValue)
    }
}

extension Invocation {
    /// The words after the name of the program. Ends the program if one is not UTF-8.
    package static func wordsOfProcess() -> [String] {
        do throws(ProgramArguments.Malformed) { return Array(try ProgramArguments.read().dropFirst()) } catch {
            Outcome(.usage, ["Error: \(error.description.escapingControls())"]).exit()
        }
    }

    /// Runs the command, unless the command line has a mistake or asks for information.
    package func run() -> Outcome {
        if let information { return Outcome(.success, [information]) }
        var command: any ProgramCommand
        do { command = try validatedCommand() } catch {
            var outcome = outcome(of: error)
            if error is UsageError { outcome.lines += settings.sources(about: "\(error)") }
            return outcome
        }
        do { try command.run() } catch { return outcome(of: error) }
        return Outcome(.success)
    }

    private func outcome(of error: any Error) -> Outcome {
        if let code = error as? ExitCode { return Outcome(code) }
        let message = "Error: " + "\(error)".escapingControls(keeping: ["\n"])
        guard error is UsageError else { return Outcome(.failure, [message]) }
        // The name of the program alone selects its default command, but its user more likely looks for another one.
        let isBare = givenNames.isEmpty && mistakes.isEmpty && syntax.title == syntax.root.defaultSubcommand?.title
        if isBare { return Outcome(.usage, [HelpPage(syntax.root, showsHidden: false).text]) }
        let usage = ["Usage: \(syntax.usage)", "  '\(syntax.title) --help' explains it."]
        return Outcome(.usage, [message] + [mistakes.first?.help].compactMap { $0 } + usage)
    }
}
