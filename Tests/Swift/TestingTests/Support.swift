import Raftoral
import RaftoralBase
import XCTest

/// What happened outside of the histories.
final class Notes<Note: Sendable>: Sendable {
    private let lock = Lock()
    nonisolated(unsafe) private var notes: [Note] = []
    func add(_ note: Note) { lock.withLock { notes.append(note) } }
    var all: [Note] { lock.withLock { notes } }
}

/// `XCTAssertEqual` cannot await its arguments.
func expect<Value: Equatable>(_ value: Value, is expected: Value, file: StaticString = #filePath, line: UInt = #line) {
    XCTAssertEqual(value, expected, file: file, line: line)
}

func expectFailure(
    _ part: String, file: StaticString = #filePath, line: UInt = #line, _ body: () async throws -> some Any
) async {
    do {
        let result = try await body()
        XCTFail("no error, but \(result)", file: file, line: line)
    } catch { XCTAssertTrue("\(error)".contains(part), "\(error)", file: file, line: line) }
}

/// Returns the first text that it gets.
struct Listener: Workflow {
    static let word = Signal<String>("word")

    func run(_ prefix: String, _ context: Context<Self>) async throws -> String {
        prefix + (try await context.next(Self.word))
    }
}

extension StartedWorkflow {
    var status: WorkflowStatus {
        get async throws { try await handle.describe().summary.status }
    }
}
