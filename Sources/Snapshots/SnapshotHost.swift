import RaftoralBase
import RaftoralMessages
import RaftoralRaft
import RaftoralStorage
import RaftoralTelemetry
import RaftoralTransport

/// What making an image of a state store needs of a node.
package protocol ImageSource: AnyObject {
    var id: NodeID { get }
    var environment: Environment { get }
    var limits: Limits { get }
    var random: SeededRandom { get set }
    var dataDirectory: DataDirectory { get }
    /// Calls back once the group's state store holds everything that is applied now.
    func updateStore(of group: GroupID, completion: @escaping (Result<GroupStore, StorageError>) -> Void)
}

/// What sending and receiving snapshots needs of a node.
package protocol SnapshotHost: ImageSource {
    var log: RateLimitedLogger { get }
    var imageCounts: ImageCounts { get }
    var isStopped: Bool { get }
    var stores: FlatMap<GroupID, GroupStore> { get }
    /// Whether the log, in memory or on disk, has all entries after `index`.
    func hasLog(of group: GroupID, after index: LogIndex) -> Bool
    /// `completion` gets an encoded `ReadImageResponse`.
    func readImage(
        _ request: ReadImageRequest, from peer: NodeID, completion: @escaping (Result<[UInt8], GRPCStatus>) -> Void)
    /// The node handles the message in its next turn.
    func enqueue(_ message: Message, group: GroupID)
    func requestTurn()
    func stop(becauseOfStorage error: StorageError)
}

/// A Raft group whose state travels in snapshots.
package protocol SnapshotGroup: AnyObject {
    /// The state of its machine.
    associatedtype State: Sendable
    var id: GroupID { get }
    var core: RawNode { get }
    var members: [NodeID] { get }
    func progress(of node: NodeID) -> RaftStatus.PeerProgress?
    /// Makes the state from the rows of an image, on any thread.
    var preparation: @Sendable (StoredState) throws -> State { get }
    /// False when the core has no use for the snapshot.
    func step(_ message: Message, with state: IncomingState<State>) -> Bool
}

/// What an image that came from another node holds.
package struct IncomingState<State> {
    package let metadata: SnapshotMetadata
    package let digest: UInt64
    package let machine: State
    /// Durable, beside the state store.
    package let path: String
}
