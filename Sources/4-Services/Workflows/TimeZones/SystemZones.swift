import Glibc

/// The zone database of the machine. It is no part of a node's `Disk`, which may be in memory.
package enum SystemZones {
    /// As for the C library, `TZDIR` names another folder.
    private static let folder = getenv("TZDIR").map { String(cString: $0) } ?? ""

    package static func read(_ path: String, byteCountMax: Int) -> [UInt8]? {
        let file = open(
            (folder.isEmpty ? "/usr/share/zoneinfo" : folder) + "/" + path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard file >= 0 else { return nil }
        defer { close(file) }
        var bytes = [UInt8](repeating: 0, count: byteCountMax)
        let count = Glibc.read(file, &bytes, byteCountMax)
        return count < 0 ? nil : Array(bytes[..<count])
    }
}
