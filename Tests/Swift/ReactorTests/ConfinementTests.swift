import XCTest

@testable import RaftoralReactor

final class ConfinementTests: XCTestCase {
    private func restriction(on fileSystem: String, of path: String = "/data/node") -> Confinement.Restriction? {
        Confinement.restriction(of: path) { _ in
            """
            1 0 8:1 / / rw - ext4 /dev/sda rw
            2 1 0:2 / /data rw - \(fileSystem)
            3 2 8:2 / /data/volume rw - xfs /dev/sdb rw
            """
        }
    }

    func testFileSystemsThatSyncNothingAreVolatile() {
        let types = [
            "tmpfs none rw": "tmpfs", "ramfs none rw": "ramfs", "overlay none rw,upperdir=/u,volatile": "overlay",
            "overlay none rw,fsync=volatile,userxattr": "overlay",
        ]
        for (fileSystem, type) in types {
            XCTAssertEqual(restriction(on: fileSystem), .volatile(fileSystem: type))
            XCTAssertNil(restriction(on: fileSystem, of: "/data/volume/node"))
            XCTAssertNil(restriction(on: fileSystem, of: "/database"))
        }
        XCTAssertNil(restriction(on: "overlay none rw,upperdir=/volatile"))
    }
}
