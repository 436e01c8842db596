import RaftoralBase
import XCTest

@testable import RaftoralReactor

/// The files of the control groups are imitated. Tests/Python/operating/test_confinement.py uses a real group of v1.
final class MemoryLimitTests: XCTestCase {
    private let mebibyte = 1 << 20

    private func limit(_ files: [String: String], machineKibibytes: Int = 8 << 20) -> MemoryLimit {
        let system = [
            "/proc/self/cgroup": "4:memory:/a/b\n0::/a/b\n",
            "/proc/self/mountinfo":
                "30 24 0:26 / /v2 rw - cgroup2 cgroup2 rw\n32 24 0:28 / /v1 rw - cgroup cgroup rw,memory\n",
            "/proc/meminfo": "MemTotal:       \(machineKibibytes) kB\nMemFree:  1 kB\n",
        ]
        return MemoryLimit(read: { files[$0] ?? system[$0] })
    }

    func testTheLowestLimitOfTheGroupItsAncestorsAndTheMachineCounts() {
        let versions = [
            ("/v1", "memory.limit_in_bytes", "9223372036854771712\n"), ("/v2", "memory.max", "max\n"),
            ("/v2", "memory.high", "max\n"),
        ]
        for (mount, file, unlimited) in versions {
            var files = ["\(mount)/a/b/\(file)": unlimited, "\(mount)/other/\(file)": "4096\n"]
            XCTAssertEqual(limit(files).byteCount, 8 << 30)
            files["\(mount)/a/b/\(file)"] = "\(512 * mebibyte)\n"
            XCTAssertEqual(limit(files).byteCount, 512 * mebibyte)
            files["\(mount)/a/\(file)"] = "\(400 * mebibyte)\n"
            XCTAssertEqual(limit(files).byteCount, 400 * mebibyte)
            XCTAssertEqual(limit(files, machineKibibytes: 300 << 10).byteCount, 300 * mebibyte)
        }
    }

    func testTheDefaultStaysWithinItsBounds() {
        XCTAssertEqual(MemoryLimit(read: { _ in nil }).defaultByteCount(), Limits.memoryByteCountDefault)
        XCTAssertEqual(limit(["/v2/memory.max": "4096"]).defaultByteCount(), Limits.memoryByteCountMin)
        let shared = limit(["/v2/memory.max": "\(900 * mebibyte + 4096)"])
        XCTAssertEqual(shared.defaultByteCount(), 900 * mebibyte)
        XCTAssertEqual(shared.defaultByteCount(nodeCount: 3), 300 * mebibyte)
    }

    func testLimitsTellTheMemoryThatTheyWereFittedTo() {
        XCTAssertEqual(Limits().memoryByteCount, Limits.memoryByteCountDefault)
        for mebibytes in [256, 301, 1_024, 70_000] {
            var limits = Limits()
            limits.fit(memoryByteCount: mebibytes * mebibyte)
            XCTAssertEqual(limits.memoryByteCount, mebibytes * mebibyte)
        }
    }
}
