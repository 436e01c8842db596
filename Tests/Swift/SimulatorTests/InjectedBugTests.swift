import Foundation
import XCTest

@testable import RaftoralSimulator

/// The simulator is worth something only if it finds mistakes: each injected one is caught within a bounded number of
/// seeds. Prints a table of mistake, seed and rule. In a process of its own, because some mistakes are caught by the
/// program's own invariants, which end it.
final class InjectedBugTests: XCTestCase {
    func testEveryInjectedBugIsCaught() throws {
        XCTAssertGreaterThanOrEqual(InjectedBug.all.count, 10)
        if Variants.areAll { return try hunt(only: "") }
        for bug in Variants.every(8, of: InjectedBug.all) { try hunt(only: bug.name) }
    }

    /// Hunts the bugs whose names contain this text, or all of them.
    private func hunt(only part: String) throws {
        let count = InjectedBug.all.filter { part.isEmpty || $0.name.contains(part) }.count
        let process = Process()
        process.executableURL = Bundle(for: Self.self).bundleURL.appendingPathComponent("raftoral-sim")
        process.arguments = part.isEmpty ? ["--injected-bugs"] : ["--injected-bugs", "--only", part]
        let output = Pipe()
        process.standardOutput = output
        try process.run()
        let text = String(decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
        process.waitUntilExit()
        print(text)
        XCTAssertTrue(text.contains("\(count) caught, 0 missed"), text)
        XCTAssertEqual(process.terminationStatus, 0)
    }
}
