import FoundationEssentials
import Glibc
import RaftoralBase
import RaftoralMessages
import RaftoralTransport

/// Gets a code from a browser: by a redirect to a port of this machine (RFC 8252 §7.3), or by the address that the person pastes.
final class BrowserSignIn {
    /// An address that is pasted into `raftoral login`.
    static let pastedByteCountMax = 16 << 10

    private let client: ClusterClient
    private let state = TokenCommand.Create.makeSecret()
    /// The parameters of the provider's redirect.
    private var answer: [String: String]?
    /// The incomplete line of the standard input. Nil: that is not read.
    private var input: [UInt8]?

    init(_ client: ClusterClient) { self.client = client }

    func run(at node: SignInNode, port: UInt16, opensBrowser: Bool, until deadline: Nanoseconds)
        async throws(ClientFailure) -> FinishSignInResponse
    {
        let clock = client.environment.clock
        let server = GRPCServer(clock: clock, turns: client.environment.turns, limits: WireLimits())
        server.serveHTTP = serve
        let listener: any Listener
        do throws(NetworkError) {
            listener = try client.plainNetwork.listen(on: HostPort(host: "127.0.0.1", port: port)) { server.accept($0) }
        } catch {
            throw ClientFailure(
                "cannot listen for the browser: \(error)\n  • Choose another port with --redirect-port.")
        }
        let (redirect, verifier) = ("http://\(listener.address)/callback", TokenCommand.Create.makeSecret())
        let url = try await node.call(BeginSignInRequest(redirectUri: redirect, state: state, codeVerifier: verifier))
            .url
        // The program that opens URLs would also open files and start applications.
        guard (try? OutsideURL(url)) != nil else {
            throw ClientFailure(
                "the node returned a sign-in address that is not an http or https URL: check its --oidc-issuer")
        }
        Console.error("Sign in with a browser at:\n\n  \(url)\n")
        if !opensBrowser || !Self.open(url) {
            Console.error(
                "A browser on another machine is redirected to a page that fails to load. Paste its address here:")
            input = []
        }
        while answer == nil, clock.now < deadline {
            await client.pause(.milliseconds(100))
            readInput()
        }
        listener.close()
        await completed { done in server.drain(grace: .milliseconds(200)) { done(()) } }
        withExtendedLifetime(server) {}
        guard let answer else { throw LoginCommand.tooLate }
        guard let code = answer["code"] else {
            let reason = answer["error_description"] ?? answer["error"] ?? "it gives no code"
            throw ClientFailure(
                "the provider refuses the sign-in: \(shortened(reason, byteCountMax: 300))", .notAllowed)
        }
        return try await node.call(FinishSignInRequest(code: code, redirectUri: redirect, codeVerifier: verifier))
    }

    /// Any website can send a request to the port, but none knows the state.
    private func take(_ url: [UInt8]) -> Bool {
        let pairs = RequestTarget(url).parameters.map { ($0.name, String(decoding: $0.value, as: UTF8.self)) }
        let parameters = Dictionary(pairs) { first, _ in first }
        guard parameters["state"] == state, parameters["code"] != nil || parameters["error"] != nil else {
            return false
        }
        answer = answer ?? parameters
        return true
    }

    private func serve(_ exchange: HTTPExchange) {
        exchange.respond(
            take(exchange.head.target)
                ? HTTPResponse(text: "You can close this tab. 'raftoral login' shows the result in the terminal.\n")
                : HTTPResponse(status: 400, text: "This is not the sign-in that 'raftoral login' waits for.\n"))
    }

    private func readInput() {
        var readable = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
        guard let begun = input, poll(&readable, 1, 0) > 0 else { return }
        var buffer = [UInt8](repeating: 0, count: Self.pastedByteCountMax)
        let count = max(0, read(STDIN_FILENO, &buffer, Self.pastedByteCountMax))
        var lines = (begun + Array(buffer[..<count])).split(separator: 0x0A, omittingEmptySubsequences: false)
        input = count == 0 ? nil : Array(lines.removeLast().prefix(Self.pastedByteCountMax))
        let urls = lines.map { line in line.prefix { $0 != UInt8(ascii: "#") }.filter { $0 > 0x20 } }
        if !urls.allSatisfy(\.isEmpty), !urls.contains(where: { take(Array($0)) }) {
            Console.error(
                "That address does not complete this sign-in. Paste the whole address, as the browser shows it:")
        }
    }

    /// False: this machine has no browser.
    private static func open(_ url: String) -> Bool {
        let variables = ProcessInfo.processInfo.environment
        let hasDesktop = variables["DISPLAY"] != nil || variables["WAYLAND_DISPLAY"] != nil
        guard let program = variables["BROWSER"] ?? (hasDesktop ? "xdg-open" : nil) else { return false }
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        // A browser outlives the command, and must not keep its pipes open.
        for descriptor in STDIN_FILENO...STDERR_FILENO {
            posix_spawn_file_actions_addopen(&actions, descriptor, "/dev/null", O_RDWR, 0)
        }
        var words = [strdup(program), strdup(url), nil]
        var environment = variables.map { strdup("\($0.key)=\($0.value)") } + [nil]
        defer { for text in words + environment { free(text) } }
        var child = pid_t()
        return posix_spawnp(&child, program, &actions, nil, &words, &environment) == 0
    }
}
