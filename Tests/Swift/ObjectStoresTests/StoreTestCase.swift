import Foundation
import RaftoralBase
import RaftoralReactor
import XCTest

/// A test with a loop and an empty folder.
class StoreTestCase: XCTestCase {
    private var storedLoop: EventLoop?
    let folder = NSTemporaryDirectory() + "raftoral-objects-\(UUID())"

    var loop: EventLoop {
        guard let storedLoop else { preconditionFailure("the loop exists between setUp and tearDown") }
        return storedLoop
    }

    override func setUpWithError() throws {
        storedLoop = try EventLoop()
        try FileDisk().createDirectory(folder)
    }

    override func tearDownWithError() throws {
        storedLoop.take()?.close()
        try FileManager.default.removeItem(atPath: folder)
    }

    func wait(line: UInt = #line, until condition: () -> Bool) {
        XCTAssertTrue(loop.run(until: condition, within: .seconds(120)), "the wait in line \(line) does not end")
    }

    func outcome<Value>(_ call: (@escaping (Result<Value, ObjectStoreError>) -> Void) -> Void) throws -> Value {
        var result: Result<Value, ObjectStoreError>?
        call { result = $0 }
        XCTAssertNil(result)
        wait { result != nil }
        return try XCTUnwrap(result).get()
    }

    func save(_ text: String, as name: String, _ encoding: String.Encoding = .utf8) throws {
        let url = URL(fileURLWithPath: "\(folder)/\(name)")
        try FileDisk().createDirectory(url.deletingLastPathComponent().path)
        try text.write(to: url, atomically: true, encoding: encoding)
    }

    /// Secrets in tests contain "hush", which no message may show.
    func assertFails<Value>(
        _ body: @autoclosure () throws -> Value, _ kind: ObjectStoreError.Kind, _ words: String,
        file: StaticString = #filePath, line: UInt = #line
    ) {
        XCTAssertThrowsError(try body(), words, file: file, line: line) { error in
            XCTAssertEqual((error as? ObjectStoreError)?.kind, kind, "\(error)", file: file, line: line)
            XCTAssertTrue(
                "\(error)".contains(words) && !"\(error)".contains("hush"), "\(error)", file: file, line: line)
        }
    }
}
