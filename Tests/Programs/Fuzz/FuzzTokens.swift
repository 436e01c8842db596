import Glibc
import RaftoralSimulator

/// The targets that send one kind of token to a whole node. `TokenTests` runs the same probes.
enum FuzzTokens {
    static let names = TokenKind.allCases.map(\.rawValue)

    private static let kind = getenv("RAFTORAL_FUZZ_TARGET").flatMap { TokenKind(rawValue: String(cString: $0)) }
    // libFuzzer has one thread.
    private nonisolated(unsafe) static var probe: TokenProbe?

    /// False: the chosen target is none of these.
    static func send(_ bytes: UnsafeRawBufferPointer) -> Bool {
        guard let kind else { return false }
        do {
            if probe?.isUsedUp != false {
                probe?.end()
                probe = try TokenProbe(kind)
            }
            try probe?.send(Array(bytes))
        } catch {
            preconditionFailure("\(error)")
        }
        return true
    }
}
