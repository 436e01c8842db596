import RaftoralBase

/// How a node calls the servers of scenarios. A request that has left arrives, also if its node has crashed meanwhile.
package final class SimulatedHTTPClient: HTTPClient {
    /// Nil: the response is lost.
    package typealias Server = (OutsideRequest) -> OutsideResponse?

    static let allowedURLs = ["http://*.test"]

    private unowned let simulation: Simulation
    private let clock: any Clock

    init(_ simulation: Simulation, _ clock: any Clock) { (self.simulation, self.clock) = (simulation, clock) }

    package func post(
        _ request: OutsideRequest, completion: @escaping (Result<OutsideResponse, OutsideFailure>) -> Void
    )
        -> () -> Void
    {
        var response: OutsideResponse?
        simulation.world.schedule(after: .milliseconds(10)) { [unowned simulation] in
            response = simulation.servers[request.target.url.address.host]?(request)
        }
        return clock.schedule(after: .milliseconds(30)) {
            completion(response.map { .success($0) } ?? .failure(OutsideFailure("the connection was reset")))
        }.cancel
    }
}
