import RaftoralArchive
import RaftoralBase
import RaftoralRaft
import RaftoralStorage
import XCTest

final class ObjectCodecTests: XCTestCase {
    private let (oldKey, newKey) = (String(repeating: "0f", count: 32), String(repeating: "A1", count: 32))
    private let object = LogObject(
        ObjectHeader(.entries),
        entries: [Entry(term: 2, index: 1, data: Array("secret".utf8)), Entry(term: 3, index: 2)])

    private func codec(_ lines: String..., acceptsPlain: Bool = false) throws -> ObjectCodec {
        ObjectCodec(
            keys: lines.isEmpty ? .plain : try ArchiveKeys(lines: lines, acceptsPlain: acceptsPlain), location: "s3://b"
        )
    }

    private func encoded(by codec: ObjectCodec) throws -> [UInt8] {
        try codec.encode(object.header, object.body, as: "a")
    }

    private func failure(_ body: @autoclosure () throws -> Any) -> String {
        do { return "no failure: \(type(of: try body()))" } catch { return "\(error)" }
    }

    private func withRightChecksum(_ bytes: [UInt8]) -> [UInt8] {
        let rest = Array(bytes.dropLast(4))
        return rest + withUnsafeBytes(of: StateFiles.checksumOf(rest).littleEndian) { Array($0) }
    }

    func testAnObjectIsReadAsItWasWritten() throws {
        for codec in [try codec(), try codec(oldKey)] {
            let (header, body) = try codec.decode(encoded(by: codec), named: "a")
            XCTAssertEqual(header, object.header)
            XCTAssertEqual(try LogObject(header, body: body).entries, object.entries)
        }
    }

    func testEachEncryptionDiffersAndHidesTheEntries() throws {
        XCTAssertTrue(try encoded(by: codec()).contains("secret".utf8))
        let (first, second) = (try encoded(by: codec(oldKey)), try encoded(by: codec(oldKey)))
        XCTAssertFalse(first.contains("secret".utf8))
        XCTAssertNotEqual(first.dropLast(20).suffix(12), second.dropLast(20).suffix(12))
    }

    func testEveryChangedByteAndEveryCutIsNamed() throws {
        let codec = try codec()
        let bytes = try encoded(by: codec)
        for offset in bytes.indices {
            var changed = bytes
            changed[offset] ^= 1
            XCTAssertTrue(failure(try codec.decode(changed, named: "a")).hasPrefix("s3://b/a is "), "\(offset)")
            XCTAssertTrue(
                failure(try codec.decode(Array(bytes[..<offset]), named: "a")).hasPrefix("s3://b/a is damaged"))
        }
    }

    func testTheKeyAuthenticatesEveryByte() throws {
        let codec = try codec(oldKey)
        let bytes = try encoded(by: codec)
        for offset in bytes.indices.dropLast(4) {
            var changed = bytes
            changed[offset] ^= 1
            XCTAssertThrowsError(try codec.decode(withRightChecksum(changed), named: "a"), "\(offset)")
        }
    }

    func testAnyKeyOfTheFileDecrypts() throws {
        let bytes = try encoded(by: codec(oldKey))
        XCTAssertNoThrow(try codec(newKey, oldKey).decode(bytes, named: "a"))
        XCTAssertTrue(failure(try codec(newKey).decode(bytes, named: "a")).contains("a key that was not given"))
        XCTAssertEqual(try codec().header(of: bytes, named: "a"), object.header)
    }

    func testAReaderWithAKeyRefusesPlainObjectsByDefault() throws {
        let bytes = try encoded(by: codec())
        XCTAssertTrue(failure(try codec(oldKey).decode(bytes, named: "a")).contains("--archive-plain"))
        XCTAssertNoThrow(try codec(oldKey, acceptsPlain: true).decode(bytes, named: "a"))
    }

    func testAMovedObjectIsForeignAndALaterOneTooNew() throws {
        let codec = try codec()
        var (bytes, header) = (try encoded(by: codec), object.header)
        XCTAssertTrue(failure(try codec.decode(bytes, named: "c")).contains("is foreign: it was written as a"))
        bytes[8] = 2
        XCTAssertTrue(
            failure(try codec.decode(withRightChecksum(bytes), named: "a")).contains("too new: it has format 2"))
        header.protocolLevel = Version.protocolLevel + 1
        XCTAssertTrue(failure(try codec.decode(codec.encode(header, [], as: "a"), named: "a")).contains("is too new"))
    }

    func testSizesBeyondTheLimitsAreRefused() throws {
        let large = [UInt8](repeating: 0, count: ObjectCodec.objectByteCountMax + 1)
        XCTAssertThrowsError(try codec().encode(object.header, large, as: "a"))
        var header = object.header
        header.last = LogIndex(UInt64(LogObject.logObjectEntryCountMax) + 1)
        XCTAssertTrue(failure(try LogObject(header, body: object.body)).contains("fewer entries"))
    }

    func testEntriesMustLeadToTheHeadersDigest() {
        var header = object.header
        header.digestBefore += 1
        XCTAssertTrue(failure(try LogObject(header, body: object.body)).contains("digest"))
    }

    func testAKeyFileIsReadAsPeopleSaveIt() throws {
        let bytes = try encoded(by: codec(oldKey))
        func open(_ content: [UInt8]) throws {
            let disk = MemoryDisk()
            try disk.createDirectory("/etc")
            try content.withUnsafeBytes { try disk.open("/etc/key", .createNew).write($0, at: 0) }
            let keys = try ArchiveKeys(file: "/etc/key", acceptsPlain: false, disk: disk)
            _ = try ObjectCodec(keys: keys, location: "").decode(bytes, named: "a")
        }
        let text = "\u{FEFF}# keys\r\n\(newKey) \r\n\r\n\u{FEFF}\(oldKey.uppercased())"
        XCTAssertNoThrow(try open(Array(text.utf8)))
        XCTAssertNoThrow(try open(text.utf16.flatMap { [UInt8($0 & 0xFF), UInt8($0 >> 8)] }))
        XCTAssertTrue(failure(try open(Array(oldKey.utf8.dropLast()))).contains("key 1 is not 64 hexadecimal digits"))
        XCTAssertTrue(failure(try open([])).contains("it has no key"))
        XCTAssertTrue(failure(try open([UInt8](repeating: 10, count: 65_537))).contains("more than 65536 bytes"))
    }
}
