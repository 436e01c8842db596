import RaftoralBase
import RaftoralReactor
import RaftoralTransport

/// Why a loop did not do what it was asked for. It may have begun.
package enum LoopFailure: Error, Equatable, Sendable, CustomStringConvertible {
    /// The loop was closed, or stopped and not run again.
    case ended
    /// The calling task was cancelled while the loop did not run.
    case cancelled

    package var description: String {
        switch self {
        case .ended: "the event loop has ended: shut down what runs on it before stopping it"
        case .cancelled: "the caller was cancelled before the event loop ran"
        }
    }

    package var status: GRPCStatus {
        switch self {
        case .ended: GRPCStatus(code: .unavailable, message: description)
        case .cancelled: GRPCStatus(code: .cancelled, message: description)
        }
    }
}

extension EventLoop {
    /// Runs `body` on this loop, from whatever task calls, and waits for what it returns. Cancelling the caller cancels
    /// `body`. On a loop that does not run yet, this waits until it does, or the caller is cancelled.
    package func hop<Output: Sendable>(
        _ body: @escaping @Sendable () async -> Output
    ) async throws(LoopFailure) -> Output {
        let answer = Promise<Result<Output, LoopFailure>>()
        guard let caller = callers.add({ answer.fulfill(.failure(.ended)) }) else { throw .ended }
        defer { callers.remove(caller) }
        let task = start { answer.fulfill(.success(await body())) }
        let result = await withTaskCancellationHandler {
            await answer.wait()
        } onCancel: {
            task.cancel()
            if !isRunning { answer.fulfill(.failure(.cancelled)) }
        }
        return try result.get()
    }

    /// As `hop`, for calls that fail with a status.
    package func call<Confined, Output: Sendable>(
        with confined: LoopOwned<Confined>,
        _ body: @escaping @Sendable (Confined) async throws(GRPCStatus) -> Output
    ) async throws(WorkflowCallError) -> Output {
        let result: Result<Output, GRPCStatus>
        do throws(LoopFailure) {
            result = try await hop {
                do throws(GRPCStatus) {
                    return .success(try await body(confined.value))
                } catch {
                    return .failure(error)
                }
            }
        } catch {
            throw .call(error.status)
        }
        switch result {
        case .success(let output): return output
        case .failure(let status): throw .call(status)
        }
    }
}
