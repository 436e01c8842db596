import Raftoral
import RaftoralArguments
import RaftoralBase
import RaftoralClientCommands
import RaftoralCluster
import RaftoralReactor

/// What works on the files of a stopped node.
enum OfflineCommand {
    private final class Outcome { var failure: String? }

    /// Runs `body` on a loop; it gives why nothing was done, if so.
    static func run(_ body: @escaping (EventLoop) async throws(NodeError) -> String?) throws {
        let loop = try EventLoop()
        let outcome = Outcome()
        let work = LoopBound((loop: loop, outcome: outcome, body: body), to: loop)
        loop.start {
            let (loop, outcome, body) = work.value
            do throws(NodeError) {
                outcome.failure = try await body(loop)
            } catch {
                outcome.failure = DirectoryAdvice.text(of: error)
            }
            loop.stop()
        }
        loop.run()
        loop.close()
        guard let failure = outcome.failure else { return }
        Console.error("✗ \(failure)")
        throw ExitCode(1)
    }
}
