import RaftoralBase
import XCTest

final class PromiseTests: XCTestCase {
    func testAValueThatCameEarlyIsFound() async {
        let promise = Promise<Int>()
        promise.fulfill(1)
        promise.fulfill(2)
        let value = await promise.wait()
        XCTAssertEqual(value, 1)
    }

    func testAValueFromAnotherThreadArrives() async {
        for number in 0..<1_000 {
            let promise = Promise<Int>()
            Task.detached { promise.fulfill(number) }
            let value = await promise.wait()
            XCTAssertEqual(value, number)
        }
    }
}
