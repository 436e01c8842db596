import RaftoralCUVShims
import Glibc
import RaftoralBase
import RaftoralTelemetry
import XCTest

@testable import RaftoralReactor

final class LineWriterTests: XCTestCase {
    private let dropped = MetricCounter()
    private var pipe = Pipe()

    override func setUp() { pipe = Pipe() }

    override func tearDown() { pipe.close() }

    private func writer(bytes: Int = 1000, reserve: Int = 100, flushMilliseconds: UInt64 = 1) throws -> LineWriter {
        var limits = TelemetryLimits()
        limits.outputByteCountMax = bytes
        limits.outputReserveByteCount = reserve
        limits.outputFlushMilliseconds = flushMilliseconds
        return try LineWriter(limits: limits, dropped: dropped) { "\($0) lines were dropped" }
    }

    func testLinesArriveInOrder() throws {
        let writer = try writer(bytes: 100_000, flushMilliseconds: 60_000)
        for number in 0..<1000 { writer.write("line \(number)", to: pipe.writer, as: .log) }
        XCTAssertTrue(writer.flush())
        XCTAssertEqual(pipe.read(lines: 1000), (0..<1000).map { "line \($0)" })
        XCTAssertEqual(dropped.value, 0)
    }

    func testWithoutAReaderNothingWaitsAndWhatIsTooMuchIsDroppedAndTold() throws {
        pipe.fill()
        let writer = try writer(flushMilliseconds: 1)
        let line = String(repeating: "x", count: 99)
        for _ in 0..<15 { writer.write(line, to: pipe.writer, as: .log) }
        XCTAssertEqual(dropped.value, 5)
        writer.write("why the program ends", to: pipe.writer, as: .notice)
        XCTAssertEqual(dropped.value, 5, "there is a reserve for the last lines")
        XCTAssertFalse(writer.flush(), "the end does not wait for ever")

        pipe.skipFilling()
        XCTAssertEqual(
            pipe.read(lines: 12),
            Array(repeating: line, count: 10) + ["why the program ends", "5 lines were dropped"])
    }

    func testAReaderThatHasGoneIsNoTrouble() throws {
        // As every event loop does.
        signal(SIGPIPE, SIG_IGN)
        let writer = try writer(flushMilliseconds: 60_000)
        pipe.closeReader()
        writer.write("nobody reads this", to: pipe.writer, as: .log)
        XCTAssertTrue(writer.flush())
        XCTAssertEqual(dropped.value, 1)
    }

    func testANonBlockingDescriptorLosesNothing() throws {
        _ = fcntl(pipe.writer, F_SETFL, O_NONBLOCK)
        pipe.fill()
        let writer = try writer(flushMilliseconds: 1)
        writer.write("late", to: pipe.writer, as: .log)
        XCTAssertFalse(writer.flush())
        pipe.skipFilling()
        XCTAssertEqual(pipe.read(lines: 1), ["late"])
    }
}

private struct Pipe {
    private var descriptors: [Int32] = [-1, -1]
    private var fillingByteCount = 0
    private var rest: [UInt8] = []

    var writer: Int32 { descriptors[1] }

    init() { XCTAssertEqual(Glibc.pipe(&descriptors), 0) }

    /// Until it takes nothing more.
    mutating func fill() {
        let flags = fcntl(writer, F_GETFL)
        _ = fcntl(writer, F_SETFL, flags | O_NONBLOCK)
        while Glibc.write(writer, ".", 1) == 1 { fillingByteCount += 1 }
        _ = fcntl(writer, F_SETFL, flags)
    }

    mutating func skipFilling() {
        while rest.count < fillingByteCount { receive() }
        rest.removeFirst(fillingByteCount)
    }

    mutating func read(lines count: Int) -> [String] {
        while rest.count(where: { $0 == UInt8(ascii: "\n") }) < count, receive() {}
        return String(decoding: rest, as: UTF8.self).split(separator: "\n").map(String.init)
    }

    @discardableResult
    private mutating func receive() -> Bool {
        var bytes = [UInt8](repeating: 0, count: 4096)
        let count = Glibc.read(descriptors[0], &bytes, bytes.count)
        if count > 0 { rest += bytes[..<count] }
        return count > 0
    }

    mutating func closeReader() {
        Glibc.close(descriptors[0])
        descriptors[0] = -1
    }

    mutating func close() {
        if descriptors[0] >= 0 { closeReader() }
        Glibc.close(descriptors[1])
    }
}
