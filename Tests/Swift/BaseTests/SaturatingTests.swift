import RaftoralBase
import XCTest

final class SaturatingTests: XCTestCase {
    func test_everyDoubleIsAnInteger() {
        let values: [Double] = [.nan, .infinity, -.infinity, 0x1p63, -0x1p63, 2.9, -2.9]
        XCTAssertEqual(values.map { Int64(saturating: $0) }, [0, .max, .min, .max, .min, 2, -2])
        XCTAssertEqual(values.map { UInt8(saturating: $0) }, [0, 255, 0, 255, 0, 2, 0])
    }

    func test_sumsAndProductsAreTheNearestOnesInRange() {
        for one in Int8.min ... .max {
            for other in Int8.min ... .max {
                XCTAssertEqual(one.saturatingSum(other), Int8(clamping: Int(one) + Int(other)))
                XCTAssertEqual(one.saturatingProduct(other), Int8(clamping: Int(one) * Int(other)))
            }
        }
    }
}
