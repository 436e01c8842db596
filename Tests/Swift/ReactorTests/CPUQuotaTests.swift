import XCTest

@testable import RaftoralReactor

final class CPUQuotaTests: XCTestCase {
    private let version2 = "30 24 0:26 / /cg rw shared:4 - cgroup2 cgroup2 rw\n"
    private let version1 =
        "31 24 0:27 / /set rw - cgroup cgroup rw,cpuset\n32 24 0:28 / /cpu rw - cgroup cgroup rw,cpu,cpuacct\n"

    private func isSet(_ groups: String, _ mounts: String, _ files: [String: String]) -> Bool {
        CPUQuota.isSet { files[$0] ?? ["/proc/self/cgroup": groups, "/proc/self/mountinfo": mounts][$0] }
    }

    func testAQuotaOfTheGroupOrOfAnAncestorCounts() {
        let groups = "3:cpuset:/c\n2:cpu,cpuacct:/a/b:1\n0::/c\n"
        for (group, counts) in [("/a/b:1", true), ("/a", true), ("", true), ("/c", false)] {
            XCTAssertEqual(isSet("0::/a/b:1\n", version2, ["/cg\(group)/cpu.max": "50000 100000\n"]), counts)
            XCTAssertEqual(isSet(groups, version1 + version2, ["/cpu\(group)/cpu.cfs_quota_us": "50000\n"]), counts)
        }
    }

    func testAGroupWithoutALimitHasNoQuota() {
        XCTAssertFalse(isSet("0::/\n", version2, ["/cg/cpu.max": "max 100000\n"]))
        XCTAssertFalse(isSet("2:cpu:/\n", version1, ["/cpu/cpu.cfs_quota_us": "-1\n"]))
    }

    func testAContainerHasItsOwnGroupAtTheMountPoint() {
        let mount = #"32 24 0:28 /docker/a\134x2d /c\040g ro - cgroup cgroup rw,cpu"#
        for file in ["/c g/cpu.cfs_quota_us", "/c g/inner/cpu.cfs_quota_us"] {
            XCTAssertTrue(isSet(#"2:cpu:/docker/a\x2d/inner"#, mount, [file: "200000\n"]))
        }
    }

    func testMissingOrMalformedFilesMeanNoQuota() {
        XCTAssertFalse(CPUQuota.isSet { _ in nil })
        XCTAssertFalse(isSet(":\n0::\n", "- cgroup2\n1 2 3 \\ \\9 rw - cgroup2 a b\n" + version2, ["/cg/cpu.max": ""]))
    }
}
