import RaftoralBase
import RaftoralCUV
import RaftoralCUVShims

/// The memory of the whole process, whoever uses it.
public enum ProcessMemory {
    private static let checkMilliseconds: UInt64 = 50

    /// Releases what only the start of the program needed. What is needed again comes back by itself.
    public static func release() {
        raftoral_release_heap()
        raftoral_release_program()
    }

    /// Releases freed memory whenever the process has more than three quarters of its budget. The allocator would keep that memory
    /// for seconds, which adds up to half as much again while calls are large.
    package static func keep(within byteCount: Int, on loop: EventLoop) {
        _ = loop.clock.schedule(after: .milliseconds(checkMilliseconds)) {
            var residentByteCount = 0
            guard uv_resident_set_memory(&residentByteCount) == 0, residentByteCount > byteCount / 4 * 3 else {
                return keep(within: byteCount, on: loop)
            }
            loop.work.perform {
                raftoral_release_heap()
            } completion: {
                keep(within: byteCount, on: loop)
            }
        }
    }
}
