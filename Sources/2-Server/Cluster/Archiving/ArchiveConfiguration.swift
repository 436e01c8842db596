/// Where and how a cluster archives its log. docs/operating/disaster-recovery.md explains the choices.
public struct ArchiveConfiguration: Sendable {
    /// The lowest value of `--archive-lag-max`. A lease must outlast a renewal and its upload.
    package static let archiveLagMillisecondsMin: UInt64 = 4_000
    /// The highest value of `--archive-lag-max`.
    package static let archiveLagMillisecondsMax: UInt64 = 86_400_000

    /// `s3://BUCKET/PREFIX`, or a folder that all nodes share.
    public var location: String
    /// A file with one key on each line: 64 hexadecimal digits. The first key encrypts.
    public var keyFile: String?
    /// Without `keyFile`, this must be true: the objects are not encrypted.
    public var isPlain = false
    /// Objects that only a restore to an earlier time needs are deleted. Nil: all times stay.
    public var keepMilliseconds: UInt64?
    /// A node stops serving while the archive is older than this: from 4 s to a day. Nil: it always continues.
    public var lagMillisecondsMax: UInt64?
    /// The standby that has become this node has tried the store.
    package var isProbed = false
    package var pace = ArchivePace()

    public init(location: String, keyFile: String? = nil) {
        self.location = location
        self.keyFile = keyFile
    }

    /// Says why a node cannot start with these values. Nil: it can.
    package var problem: String? {
        if location.isEmpty { return "--archive is empty: give s3://BUCKET/PREFIX or a folder." }
        if keyFile == nil, !isPlain {
            return "An archive contains all payloads. Encrypt it with --archive-key-file FILE (make one with "
                + "'openssl rand -hex 32 > FILE'), or give --archive-plain."
        }
        if let lag = lagMillisecondsMax, lag < Self.archiveLagMillisecondsMin || lag > Self.archiveLagMillisecondsMax {
            return "--archive-lag-max is from 4s to 24h."
        }
        return keepMilliseconds == 0 ? "--archive-keep must be longer than 0." : nil
    }
}

/// How often a leader uploads, and how much at once. Only tests change it.
package struct ArchivePace: Sendable {
    /// The time from the beginning of one upload of entries to that of the next.
    private static let uploadMilliseconds: UInt64 = 1_000
    /// The data of the entries in one object of the archive. A single entry may exceed it.
    private static let logObjectByteCountMax: UInt64 = 8 << 20
    /// One part of an image in the archive, before compression.
    private static let imagePartByteCountMax = 8 << 20
    /// The archive gets an image at least this often.
    private static let imageMilliseconds: UInt64 = 86_400_000
    /// The archive gets an image when the log since the last one is larger than the store, and than this.
    private static let logBeforeImageByteCountMin: UInt64 = 256 << 20
    /// The leader prunes the archive this often, and after each image.
    private static let pruneMilliseconds: UInt64 = 3_600_000

    package var uploadMilliseconds = Self.uploadMilliseconds
    package var logObjectByteCountMax = Self.logObjectByteCountMax
    package var imagePartByteCountMax = Self.imagePartByteCountMax
    package var imageMilliseconds = Self.imageMilliseconds
    package var logBeforeImageByteCountMin = Self.logBeforeImageByteCountMin
    package var pruneMilliseconds = Self.pruneMilliseconds
}
