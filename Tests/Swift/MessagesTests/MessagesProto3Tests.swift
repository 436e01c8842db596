import RaftoralTestMessages
import RaftoralMessages
import XCTest

/// What only the messages of everything.proto have.
final class MessagesProto3Tests: XCTestCase {
    private func roundTrip(_ value: Everything) throws -> Everything { try Everything(decoding: value.encoded()) }

    func test_equalMapsGiveEqualBytes() throws {
        let keys = (0..<200).map { "key \($0 * 7919 % 200)" }
        var one = Everything()
        for key in keys { one.textByKey[key] = key }
        var other = Everything()
        other.textByKey.reserveCapacity(5_000)
        for key in keys.reversed() { other.textByKey[key] = key }
        XCTAssertEqual(one.encoded(), other.encoded())
        XCTAssertEqual(try roundTrip(one), one)
    }

    func test_theLastOfSeveralMapEntriesCounts() throws {
        // text_by_key { key: "a" value: "b" }, twice with other values
        let entries: [UInt8] = [0xAA, 1, 6, 0x0A, 1, 0x61, 0x12, 1, 0x62, 0xAA, 1, 6, 0x0A, 1, 0x61, 0x12, 1, 0x63]
        XCTAssertEqual(try Everything(decoding: entries).textByKey, ["a": "c"])
    }

    func test_anEntryWithoutKeyOrValueHasTheirDefaults() throws {
        XCTAssertEqual(try Everything(decoding: [0xB2, 1, 0]).innerByKey, [0: Everything.Inner()])
    }

    func test_valuesOfALaterVersionAreKept() throws {
        let bytes: [UInt8] = [0x20, 99]
        let value = try Everything(decoding: bytes)
        XCTAssertEqual(value.colour, .unrecognized(99))
        XCTAssertEqual(value.encoded(), bytes)
    }

    func test_negativeValuesOfEnumerations() throws {
        let value = Everything(weekday: .farAway, weekdays: [.monday, .farAway, .unrecognized(.min)])
        XCTAssertEqual(value.weekday.rawValue, -7)
        XCTAssertEqual(try roundTrip(value), value)
    }

    func test_whatIsChosenIsSentEvenWhenItIsEmpty() throws {
        let choices: [Everything.Choice] = [
            .chosenText(""), .chosenData([]), .chosenInner(Everything.Inner()), .chosenDouble(0), .chosenBool(false),
            .chosenColour(.none), .chosenNumber(0),
        ]
        for choice in choices { XCTAssertEqual(try roundTrip(Everything(choice: choice)).choice, choice) }
        XCTAssertNil(try roundTrip(Everything()).choice)
    }

    func test_anOptionalFieldTellsADefaultFromNothing() throws {
        let value = Everything(maybeNumber: 0, perhapsText: "")
        XCTAssertEqual(try roundTrip(value), value)
        XCTAssertNotEqual(value.encoded(), Everything().encoded())
    }

    func test_aMessageDeclaredAsBytesIsPassedOnUntouched() throws {
        let unknownFields: [UInt8] = [0xA2, 0x06, 0x02, 0xFF, 0xFF, 0x08, 0x96, 0x01]
        XCTAssertEqual(try roundTrip(Everything(untouched: unknownFields)).untouched, unknownFields)
    }
}
