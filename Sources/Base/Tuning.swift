import Glibc

package func tuning(_ name: String, _ fallback: UInt64) -> UInt64 {
    getenv("TUNE_" + name).flatMap { UInt64(String(cString: $0)) } ?? fallback
}
