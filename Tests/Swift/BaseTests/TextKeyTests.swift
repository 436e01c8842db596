import XCTest

@testable import RaftoralBase

final class TextKeyTests: XCTestCase {
    /// The values are those of `hash(bytes(range(count)))` in Python 3.11 with `PYTHONHASHSEED=0`.
    func test_theHashIsSipHash13() {
        let expected: [UInt8: UInt64] = [
            1: 0x68A914128E01E473, 2: 0x010BAC45C41E3669, 3: 0x4D4C9A4A8EF6E0AD, 4: 0x7CC43F98813E4DBD,
            7: 0x2F098AB0C751325A,
            8: 0xEAD411E67EBE2EEA, 9: 0x75927F9D95124362, 15: 0xF30EB725BB91C9EA, 36: 0xAC77921FCC642BD3,
        ]
        for (count, hash) in expected {
            XCTAssertEqual(Array(0..<count).withUnsafeBytes { SipHash.hash($0, key: (0, 0)) }, hash, "\(count)")
        }
    }

    func test_theHashDependsOnTheKeyAndTheSeed_butNotOnHowATextIsStored() {
        let keys: [(UInt64, UInt64)] = [(0, 0), (1, 0), (0, 1)]
        var hashes = keys.map { key in Array("name".utf8).withUnsafeBytes { SipHash.hash($0, key: key) } }
        hashes += [0, 1].map { UInt64(truncatingIfNeeded: UTF8Key("name").mixed(seed: $0)) }
        XCTAssertEqual(Set(hashes).count, 5)
        var onHeap = "name"
        onHeap.reserveCapacity(100)
        XCTAssertEqual(UTF8Key(onHeap).mixed(seed: 1), UTF8Key("name").mixed(seed: 1))
    }

    func test_plainASCIIOfEachLengthIsRead_andAnyOtherByteIsFoundAtEachIndex() {
        func read(_ bytes: [UInt8]) -> String? { bytes.withUnsafeBufferPointer { String(plainASCII: $0) } }
        for count in 0...UInt8(40) {
            let plain = Array(65..<65 + count)
            XCTAssertEqual(read(plain), String(decoding: plain, as: UTF8.self))
            for index in plain.indices {
                for byte: UInt8 in [0, 1, 127, 128, 129, 255] {
                    var bytes = plain
                    bytes[index] = byte
                    XCTAssertEqual(read(bytes).map { Array($0.utf8) }, (1...127).contains(byte) ? bytes : nil)
                }
            }
        }
    }
}
