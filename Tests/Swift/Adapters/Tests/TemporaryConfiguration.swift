import Foundation
import Raftoral
import XCTest

extension XCTestCase {
    /// A new cluster, whose directory is removed after the test.
    func temporaryConfiguration() -> NodeConfiguration {
        let directory = NSTemporaryDirectory() + "/adapters-\(UUID())"
        addTeardownBlock { try? FileManager.default.removeItem(atPath: directory) }
        return NodeConfiguration(
            address: HostPort(host: "127.0.0.1", port: 0), dataDirectory: directory, bootstrap: true)
    }
}
