import RaftoralBase
import RaftoralTransport
import XCTest

@testable import RaftoralClusterClient

final class PeerNamesTests: XCTestCase {
    private let four = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
    private let six = ["fd00::1", "fd00::2", "fd00::3"]

    private func peers(_ hosts: [String]) -> PeerNames {
        PeerNames([(HostPort(host: "all", port: 1), hosts.map { HostPort(host: $0, port: 1) })])
    }

    /// The hosts of the replies. A silent one has a question mark.
    private func replies(of hosts: [String], listening: [String], refusing: [String] = []) -> [String] {
        var found: [String] = []
        peers(hosts).ask { (address, name, reply: @escaping (Result<Bool, GRPCStatus>) -> Void) in
            XCTAssertEqual((name ?? address).host, "all")
            if refusing.contains(address.host) { return reply(.failure(GRPCStatus(.unauthenticated, ""))) }
            reply(listening.contains(address.host) ? .success(true) : .failure(GRPCStatus(.unavailable, "")))
        } completion: { replies in
            found = replies.map(\.address.host).map { (listening + refusing).contains($0) ? $0 : $0 + "?" }
        }
        return found
    }

    func testNodesAreFoundInTheFamilyInWhichTheyListen() {
        XCTAssertEqual(replies(of: six + four, listening: four), four)
        XCTAssertEqual(replies(of: four + six, listening: six), six)
        XCTAssertEqual(replies(of: six + four, listening: six + four), six)
        XCTAssertEqual(replies(of: six + four, listening: four + [six[0]]), [six[0]] + four)
        XCTAssertEqual(peers(six + four).addresses.map(\.host), six + four)
    }

    func testANodeThatIsDownIsMissedInAnyFamily() {
        XCTAssertEqual(replies(of: six + four, listening: [four[0], four[1]]), [four[0], four[1], four[2] + "?"])
        XCTAssertEqual(replies(of: six + four, listening: []), six.map { $0 + "?" })
        XCTAssertEqual(replies(of: six + ["fd00::4"] + four, listening: six + four), six + ["fd00::4?"] + four)
    }

    func testARefusalInTheOtherFamilyIsKept() {
        XCTAssertEqual(replies(of: six + four, listening: four, refusing: [six[1]]), [six[1]] + four)
    }

    func testTheNameOfOneMachineStaysItself() {
        for hosts in [[], [four[0]], [six[0], four[0]]] { XCTAssertEqual(replies(of: hosts, listening: []), ["all?"]) }
        for hosts in [six + [four[0]], [four[0]] + six] {
            XCTAssertEqual(replies(of: hosts, listening: ["all"]), ["all"])
        }
    }
}
