import RaftoralCProtobuf

/// A Swift value that is read from the struct `Raw`, which protoc-c generated. Conformances are generated too.
public protocol ProtobufMapped {
    associatedtype Raw
    /// Sets every field to its default.
    static func initialize(_ raw: UnsafeMutablePointer<Raw>)
    init(raw: UnsafeMutablePointer<Raw>) throws(DecodingFailure)
}

/// One that is a message of its own.
public protocol ProtobufMessage: ProtobufMapped, WireMessage {
    /// With its package, `raftoral.PutRequest`.
    static var protobufName: StaticString { get }
    /// Nil when the bytes are no such message, or `allocator` has no more memory.
    static func unpack(
        _ allocator: UnsafeMutablePointer<ProtobufCAllocator>, _ bytes: UnsafeBufferPointer<UInt8>
    ) -> UnsafeMutablePointer<Raw>?
}

extension ProtobufMessage {
    /// Reads what a node has encoded, without the memory budget of `init(decoding:)`. That budget follows the length of the input,
    /// so a part of a request that has passed it may exceed it alone.
    @inlinable
    public init(stored bytes: [UInt8]) throws(DecodingFailure) {
        self = try bytes.span.withUnsafeBytes { (bytes) throws(DecodingFailure) in
            try FieldReader.decode(bytes, isStored: true)
        }
    }
}

/// A generated enumeration. Numbers of a later version of the contract are kept, and sent on as they came.
public protocol ProtobufEnum: Hashable, Sendable {
    init(rawValue: Int32)
    var rawValue: Int32 { get }
}
