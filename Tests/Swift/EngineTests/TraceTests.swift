import RaftoralEngineTrace
import XCTest

/// Plays the scripts in Traces. docs/internals/testing.md describes them.
final class TraceTests: XCTestCase {
    /// FeaturesTests plays these, because the engine alone does not apply their commands.
    private static let featuresOutsideTheEngine = ["Batches", "Schedules", "Visibility"]
    /// These folders apply no command of their own.
    private static let foldersWithoutCommands = ["Cache", "Generated", "Settings", "Timelines", "TimeSkipping"]

    func test_theEngineDoesWhatTheTracesSay() throws {
        for feature in try Traces.features() where !Self.featuresOutsideTheEngine.contains(feature) {
            for difference in try Traces.differences(in: feature, on: { try TracedEngine() }) { XCTFail(difference) }
        }
    }

    func test_eachCommandHasATrace() {
        XCTAssertEqual(try Traces.untracedCommands(), [])
    }

    func test_eachFeatureHasAFolderOfTraces() throws {
        let known = try Traces.features() + Self.foldersWithoutCommands
        let folders = try ["3-StateMachine/Engine", "4-Services/Features"].flatMap {
            try Traces.entries(of: "\(Traces.root)/Sources/\($0)")
        }
        XCTAssertEqual(folders.filter { !$0.hasSuffix(".swift") && !known.contains($0) }, [])
    }
}
