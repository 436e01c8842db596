import RaftoralBase
import RaftoralCZstd

/// The zstd contexts of one thread, with the dictionary of rows. Frames are stored without their magic number.
final class RowCompressor {
    /// Making a context costs more than compressing a row. There are as many as threads have ever used at once.
    private final class Pool: @unchecked Sendable {
        // Sendable: `lock` guards `idle`, and zstd only reads the dictionaries.
        let lock = Lock()
        var idle: [RowCompressor] = []
        let forCompression: OpaquePointer?
        let forDecompression: OpaquePointer?

        init() {
            let bytes = RowDictionary.bytes
            // Level 3 saves 1 % of the bytes of small histories, for 20 % more instructions.
            forCompression = ZSTD_createCDict(bytes, bytes.count, 1)
            forDecompression = ZSTD_createDDict(bytes, bytes.count)
            invariant(forCompression != nil && forDecompression != nil, "zstd accepts the dictionary of rows")
        }
    }

    private static let pool = Pool()
    private static let magicByteCount = 4

    private let compression = ZSTD_createCCtx()
    private let decompression = ZSTD_createDCtx()

    private init() {
        invariant(compression != nil && decompression != nil, "zstd has memory for its contexts")
        ZSTD_CCtx_setParameter(compression, ZSTD_c_dictIDFlag, 0)
        ZSTD_CCtx_setParameter(compression, ZSTD_c_contentSizeFlag, 0)
        ZSTD_CCtx_refCDict(compression, Self.pool.forCompression)
    }

    /// Returns `header` and the frame; nil if they have more than `byteCountMax` bytes.
    static func compress(_ plain: UnsafeRawBufferPointer, after header: [UInt8], byteCountMax: Int) -> [UInt8]? {
        withScratch(ZSTD_compressBound(plain.count)) { frame in
            let count = use {
                ZSTD_compress2($0.compression, frame.baseAddress, frame.count, plain.baseAddress, plain.count)
            }
            guard let count, header.count + count - magicByteCount <= byteCountMax else { return nil }
            let content = UnsafeRawBufferPointer(rebasing: frame[magicByteCount..<count])
            return [UInt8](byteCountMax: header.count + content.count) { row, rowCount in
                let target = UnsafeMutableRawBufferPointer(row)
                header.withUnsafeBytes { target.copyMemory(from: $0) }
                UnsafeMutableRawBufferPointer(rebasing: target[header.count...]).copyMemory(from: content)
                rowCount = header.count + content.count
            }
        }
    }

    /// Returns the number of bytes written; nil if the frame is malformed or does not fit. zstd allocates nothing for this,
    /// whatever the frame claims.
    static func decompress(_ stored: UnsafeRawBufferPointer, into plain: UnsafeMutableRawBufferPointer) -> Int? {
        withScratch(magicByteCount + stored.count) { frame in
            frame.storeBytes(of: UInt32(ZSTD_MAGICNUMBER).littleEndian, as: UInt32.self)
            UnsafeMutableRawBufferPointer(rebasing: frame[magicByteCount...]).copyMemory(from: stored)
            return use {
                ZSTD_decompress_usingDDict(
                    $0.decompression, plain.baseAddress, plain.count, frame.baseAddress, frame.count,
                    pool.forDecompression)
            }
        }
    }

    static func withScratch<Value>(_ byteCount: Int, _ body: (UnsafeMutableRawBufferPointer) -> Value) -> Value {
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: byteCount, alignment: 8)
        defer { buffer.deallocate() }
        return body(buffer)
    }

    private static func use(_ call: (RowCompressor) -> Int) -> Int? {
        let pool = pool
        pool.lock.lock()
        let idle = pool.idle.popLast()
        pool.lock.unlock()
        let compressor = idle ?? RowCompressor()
        let result = call(compressor)
        pool.lock.lock()
        pool.idle.append(compressor)
        pool.lock.unlock()
        return ZSTD_isError(result) == 0 ? result : nil
    }
}
