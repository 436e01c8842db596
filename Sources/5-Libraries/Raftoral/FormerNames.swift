import RaftoralBase
import RaftoralReactor

// Names of release 0.1.0, for programs that were written against it.

@available(*, deprecated, renamed: "Environment")
public typealias Seams = Environment

@available(*, deprecated, renamed: "PeerAddress")
public typealias NodeConfig = PeerAddress

extension EventLoop {
    @available(*, deprecated, renamed: "environment(disk:randomSeed:)")
    public func seams(disk: any Disk, randomSeed: UInt64) -> Environment {
        environment(disk: disk, randomSeed: randomSeed)
    }
}
