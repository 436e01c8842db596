import RaftoralBase
import RaftoralTransfer
import RaftoralTransport

/// Writes to the standard error, because the standard output has the report or the exported runs.
private final class TransferConsole: TransferReporter {
    private let environment: Environment
    /// When each step was last shown, and with which count. Steps may take turns.
    private var shown: [String: (time: Nanoseconds, done: Int)] = [:]

    init(_ environment: Environment) { self.environment = environment }

    func progress(_ step: String, done: Int, of total: Int?) {
        let now = environment.clock.now
        if let last = shown[step], now < last.time + .seconds(2), done != total || done == last.done { return }
        shown[step] = (now, done)
        note("\(step): \(done)" + (total.map { " of \($0)" } ?? ""))
    }

    func note(_ line: String) { Console.error(line.escapingControls(keeping: ["\n"])) }

    func warn(_ line: String) { note("warning: " + line) }

    func confirms(_ purpose: String) async -> Bool {
        note("Type yes \(purpose):")
        // The loop keeps the connections alive meanwhile.
        return await completed { done in environment.work.perform({ readLine() == "yes" }, completion: done) }
    }
}

extension ClusterClient {
    /// Runs an import or an export that reports to the terminal.
    package func transfer<Output>(_ body: (TransferContext) async throws -> Output) async throws(ClientFailure)
        -> Output
    {
        do {
            return try await body(TransferContext(environment: environment, reporter: TransferConsole(environment)))
        } catch {
            let exit = ClientFailure(GRPCStatus(error.callCode ?? .unknown), at: []).exit
            throw error as? ClientFailure ?? ClientFailure("\(error)", exit)
        }
    }
}
