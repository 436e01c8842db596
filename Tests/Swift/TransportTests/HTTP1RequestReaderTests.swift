import XCTest

@testable import RaftoralTransport

final class HTTP1RequestReaderTests: XCTestCase {
    private let get = "GET / HTTP/1.1\r\nHost: a\r\n"
    private let chunked = "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"

    /// The body of each request, "last" after one that ends its connection, and the status of a refusal.
    private func outcomes(of text: String, inPiecesOf byteCount: Int) -> [String] {
        let reader = HTTP1RequestReader(headByteCountMax: 1_000, bodyByteCountMax: 1_000)
        var found: [String] = []
        var keepsAlive = true
        Array(text.utf8).withUnsafeBytes { bytes in
            for start in stride(from: 0, to: bytes.count, by: byteCount) {
                var rest = UnsafeRawBufferPointer(rebasing: bytes[start...].prefix(byteCount))
                while !rest.isEmpty {
                    do throws(HTTPRefusal) {
                        switch try reader.read(&rest) {
                        case .needMore: break
                        case .head(_, let framing): keepsAlive = framing.keepsAlive
                        case .end(let body):
                            found.append(String(decoding: body, as: UTF8.self))
                            guard keepsAlive else { return found.append("last") }
                        }
                    } catch {
                        return found.append("\(error.status)")
                    }
                }
            }
        }
        return found
    }

    /// A valid request follows the text.
    private func expect(_ text: String, _ expected: [String]) {
        for byteCount in [1, 2, 3, 7, 1_000] {
            let found = outcomes(of: text + get + "\r\n", inPiecesOf: byteCount)
            XCTAssertEqual(found, expected, "\(text.debugDescription) in pieces of \(byteCount)")
        }
    }

    func testABodyMayHaveAnyBytes() {
        let body = "\n \rX\n;\"\r\r"
        expect(chunked + "9\r\n\(body)\r\n00A \r\n0123456789\r\n0\r\nA: b\r\n\r\n", [body + "0123456789", ""])
        expect("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n\(body)\r\n", [body, ""])
        expect(chunked + "2 ; a = b;c=\"\\\"\t;\\\\\"\r\n{}\r\n0;d\r\n\r\n", ["{}", ""])
    }

    func testChunksWhoseEndIsInDoubtAreRefused() {
        let beginnings = [
            "2\r\n{}XX", "2\r\n{}\rX", "2\r\n{}X\n", "2\r\n{}\n\n", "2\r\n{}XX\r\n", "2\rX{}\r\n", "2\n{}\r\n",
            "2;a\nb\r\n{}\r\n", "2;a\rb{}\r\n", "2;a\0\r\n{}\r\n", "2;a=\"\r\n{}\r\n", "2;a=\"\\\"\r\n{}\r\n",
            "2 3\r\n{}\r\n", "10000000000000002\r\n{}\r\n", "\r\n",
        ]
        for beginning in beginnings { expect(chunked + beginning + "0\r\n\r\n", ["400"]) }
        for end in ["0\r\n\n", "0\r\n\rX", "0\rX\r\n", "0\r\nA: b\n\r\n", "0\r\nA: b\r\n c\r\n\r\n"] {
            expect(chunked + end, ["400"])
        }
    }

    func testAHeadWhoseLinesAreInDoubtIsRefused() {
        for end in ["\rX", "A:\rXB: c\r\n\r\n", "A: b\r\n c\r\n\r\n", "Content-Length:\r\n\t0\r\n\r\n"] {
            expect(get + end, ["400"])
        }
        expect("\r" + get + "\r\n", ["400"])
    }

    func testAHeadWithABareLineFeedIsTheLastOfItsConnection() {
        for head in ["GET / HTTP/1.1\nHost: a\n\n", get + "\n", get + "A: b\n\r\n"] { expect(head, ["", "last"]) }
    }
}
