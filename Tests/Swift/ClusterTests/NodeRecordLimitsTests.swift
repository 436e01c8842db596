import RaftoralCluster
import RaftoralStorage
import XCTest

final class NodeRecordLimitsTests: XCTestCase {
    func test_aRecordFileIsReadUpToItsLimit() throws {
        let disk = MemoryDisk()
        try disk.createDirectory("/data")
        let files: [(any RecordFile, Int)] = [
            (FoundingFile(directory: "/data", disk: disk), 1 << 20),
            (StandbyFile(directory: "/data", disk: disk), 1 << 20),
            (LastBackupFile(directory: "/data", clusterID: "c", disk: disk), 4 << 10),
        ]
        for (file, limit) in files {
            // The magic and the checksum take 12 bytes.
            let content = [UInt8](repeating: 7, count: limit - 12)
            try file.save(content)
            XCTAssertEqual(try file.load()?.count, content.count)
            try file.save(content + [7])
            XCTAssertThrowsError(try file.load()) { XCTAssertTrue("\($0)".contains("too long"), "\($0)") }
        }
    }

    func test_aProblemIsCutAfter1000Characters() {
        let (problems, text) = (NodeProblems(), String(repeating: "ü", count: 1_000))
        problems.add("archive") { [text, text + "!"] }
        XCTAssertEqual(problems.sentences, [text, text])
    }
}
