import RaftoralBase
import XCTest

@testable import RaftoralTransport

/// How the channel makes, keeps and replaces its connection.
extension GRPCClientTests {
    func testStatesOfAChannel() throws {
        let rig = try Rig()
        rig.echo()
        rig.world.latency = .milliseconds(1)
        var states: [GRPCChannel.State] = []
        rig.channel.onStateChange = { states.append($0) }
        XCTAssertEqual(rig.channel.state, .idle)
        var result: Outcome?
        rig.channel.unary(path, [1], timeout: nil) { result = $0 }
        XCTAssertEqual(rig.channel.state, .connecting)
        rig.world.advance(milliseconds: 10)
        XCTAssertEqual(result, .success([1]))
        rig.channel.close()
        rig.world.advance(milliseconds: 10)
        XCTAssertEqual(states, [.connecting, .ready, .closed])
        rig.channel.unary(path, [1], timeout: nil) { result = $0 }
        rig.world.run()
        XCTAssertEqual(failure(result)?.code, .unavailable)
        XCTAssertEqual(rig.server.connectionCount, 0)
    }

    func testRefusedConnectionFailsFastAndBacksOff() throws {
        let rig = try Rig()
        rig.echo()
        rig.world.refusedAddresses = [rig.address]
        let first = failure(rig.unary())
        XCTAssertEqual(first?.code, .unavailable)
        XCTAssertTrue(first?.message.contains(rig.address.description) == true, "\(first.debugDescription)")
        XCTAssertTrue(first?.message.contains("connection refused") == true, "\(first.debugDescription)")
        XCTAssertEqual(rig.channel.state, .backoff)
        XCTAssertEqual(failure(rig.unary())?.code, .unavailable)
        XCTAssertEqual(rig.world.connectCount, 1)
        // One that waits keeps the attempts going, ever more slowly, until there is a server.
        var waited: Outcome?
        rig.channel.unary(path, [4], timeout: nil, waitForReady: true) { waited = $0 }
        rig.world.advance(.seconds(10))
        XCTAssertNil(waited)
        XCTAssertTrue((8...13).contains(rig.world.connectCount), "\(rig.world.connectCount) attempts")
        rig.world.refusedAddresses = []
        rig.world.advance(.milliseconds(2401))
        XCTAssertEqual(waited, .success([4]))
        XCTAssertEqual(rig.channel.state, .ready)
    }

    func testBackoffDoublesAndIsReset() {
        var limits = WireLimits()
        limits.reconnectBackoffMillisecondsMin = 100
        limits.reconnectBackoffMillisecondsMax = 1000
        var backoff = Backoff(limits, SeededRandom(seed: 3))
        for step in [100, 200, 400, 800, 1000, 1000] as [UInt64] {
            let pause = backoff.next() / 1_000_000
            XCTAssertTrue((step * 8 / 10...step * 12 / 10).contains(pause), "\(pause) for \(step)")
        }
        backoff.reset()
        XCTAssertLessThanOrEqual(backoff.next(), .milliseconds(120))
    }

    func testServerThatAcceptsAndSaysNothing() throws {
        let rig = try Rig()
        rig.listener.close()
        var accepted: [any Connection] = []
        _ = try rig.world.listen(on: rig.address) { accepted.append($0) }
        var result: Outcome?
        rig.channel.unary(path, [], timeout: nil) { result = $0 }
        rig.world.advance(.seconds(9))
        XCTAssertNil(result)
        rig.world.advance(.seconds(2))
        XCTAssertEqual(failure(result)?.code, .unavailable)
        XCTAssertEqual(accepted.count, 1)
    }

    func testLostConnection() throws {
        let rig = try Rig()
        rig.echo()
        rig.server.unary("/s/Hold") { _, _ in }
        XCTAssertEqual(rig.unary(), .success([1, 2, 3]))
        rig.world.advance(.seconds(1))
        var held: Outcome?
        rig.channel.unary("/s/Hold", [], timeout: nil) { held = $0 }
        rig.world.run()
        for connection in rig.server.openConnections { connection.close() }
        rig.world.run()
        XCTAssertEqual(failure(held)?.code, .unavailable)
        XCTAssertEqual(rig.channel.state, .idle)
        XCTAssertEqual(rig.unary(), .success([1, 2, 3]))
        XCTAssertEqual(rig.world.connectCount, 2)
    }

    func testRollingRestartLosesNoCall() throws {
        let rig = try Rig()
        rig.world.latency = .milliseconds(1)
        rig.echo()
        var counts = (ok: 0, failed: 0)
        func call(_ rest: Int) {
            guard rest > 0 else { return }
            rig.channel.unary(path, [1], timeout: .seconds(5)) { result in
                if case .success = result { counts.ok += 1 } else { counts.failed += 1 }
            }
            rig.world.later(.milliseconds(1) / 4) { call(rest - 1) }
        }
        call(2000)
        rig.world.advance(milliseconds: 100)
        // A second server takes over the address; the first one drains.
        rig.listener.close()
        let second = GRPCServer(clock: rig.world, turns: rig.world, limits: WireLimits())
        second.unary(path) { call, request in call.respond(request) }
        _ = try rig.world.listen(on: rig.address) { second.accept($0) }
        var isDrained = false
        rig.server.drain(grace: .seconds(5)) { isDrained = true }
        rig.world.advance(.seconds(1))
        XCTAssertTrue(isDrained)
        XCTAssertEqual(counts.ok, 2000)
        XCTAssertEqual(counts.failed, 0)
        XCTAssertEqual(rig.world.connectCount, 2)
        XCTAssertEqual(second.connectionCount, 1)
    }

    func testCallsBeyondTheServersStreamsWait() throws {
        var serverLimits = WireLimits()
        serverLimits.concurrentStreamCountMax = 3
        var clientLimits = WireLimits()
        clientLimits.queuedCallCountMax = 5
        let rig = try Rig(server: serverLimits, client: clientLimits)
        var calls: [UnaryCall] = []
        rig.server.unary(path) { call, _ in calls.append(call) }
        var results: [Outcome] = []
        rig.channel.unary(path, [], timeout: nil) { results.append($0) }
        rig.world.run()
        let started = (0..<9).map { _ in rig.channel.unary(path, [], timeout: nil) { results.append($0) } }
        rig.world.run()
        XCTAssertEqual(calls.count, 3)
        XCTAssertEqual(results.map { failure($0)?.code }, [.resourceExhausted, .resourceExhausted])
        // One that is given up makes room for another.
        started[2].cancel()
        rig.channel.unary(path, [], timeout: nil) { results.append($0) }
        rig.world.run()
        XCTAssertEqual(results.count, 3)
        var answered = 0
        while answered < calls.count {
            calls[answered].respond([])
            answered += 1
            rig.world.run()
        }
        XCTAssertEqual(answered, 8)
        XCTAssertEqual(results.filter { $0 == .success([]) }.count, 8)
    }

    func testChannelThatIsDropped() throws {
        let world = TestWorld()
        let server = GRPCServer(clock: world, turns: world, limits: WireLimits())
        server.unary(path) { _, _ in }
        let listener = try world.listen(on: HostPort(host: "127.0.0.1", port: 0)) { server.accept($0) }
        for isConnected in [true, false] {
            var result: Outcome?
            var channel: GRPCChannel? = GRPCChannel(
                network: world, clock: world, turns: world, target: listener.address, limits: WireLimits(),
                random: SeededRandom(seed: 1))
            weak let dropped = channel
            channel?.unary(path, [], timeout: nil) { result = $0 }
            if isConnected { world.run() }
            XCTAssertNil(result)
            channel = nil
            XCTAssertNil(dropped)
            world.run()
            XCTAssertEqual(failure(result)?.code, .unavailable)
            XCTAssertEqual(server.connectionCount, 0)
        }
    }

    func testNothingIsKeptAlive() throws {
        weak var server: GRPCServer?
        weak var channel: GRPCChannel?
        weak var call: ClientCall?
        weak var stream: ServerStream?
        let world = TestWorld()
        do {
            let rig = try Rig(world: world)
            rig.echo()
            rig.server.streaming("/s/Stream") { given in
                stream = given
                given.onMessage = { given.send($0) }
                given.onCancel = { given.finish() }
            }
            server = rig.server
            channel = rig.channel
            let open = rig.channel.stream("/s/Stream")
            open.onMessage = { _ in open.halfClose() }
            open.send([1])
            call = open
            XCTAssertEqual(rig.unary(), .success([1, 2, 3]))
            XCTAssertNotNil(stream)
            rig.channel.close()
            rig.server.drain(grace: 0) {}
            rig.listener.close()
            world.advance(.seconds(1))
        }
        XCTAssertNil(call)
        XCTAssertNil(stream)
        XCTAssertNil(channel)
        XCTAssertNil(server)
    }

    func testTooManyPingsMakeTheKeepaliveSlower() throws {
        let rig = try Rig()
        let server = try RawServer(rig)
        rig.channel.unary(path, [], timeout: nil) { _ in }
        rig.world.run()
        let calm: [UInt8] = [0, 0, 0, 0, 0, 0, 0, 11] + Array("too_many_pings".utf8)
        server.peer.send(7, stream: 0, calm)
        rig.world.run()
        rig.channel.unary(path, [], timeout: nil) { _ in }
        rig.world.run()
        XCTAssertEqual(server.peers.count, 2)
        rig.world.advance(.seconds(59))
        XCTAssertEqual(server.peer.frames(6).count, 0)
        rig.world.advance(.seconds(2))
        XCTAssertEqual(server.peer.frames(6).count, 1)
    }

    func testPausedReaderGetsEverythingThatCameBeforeTheEnd() throws {
        let rig = try Rig()
        rig.server.streaming("/s/Many") { stream in
            stream.onMessage = { _ in
                for number in 0..<100 as Range<UInt8> { stream.send([number]) }
                stream.finish(GRPCStatus(.outOfRange, "done"))
            }
        }
        let call = rig.channel.stream("/s/Many")
        var received: [[UInt8]] = []
        var status: GRPCStatus?
        call.isReadingPaused = true
        call.onMessage = { received.append(Array($0)) }
        call.onEnd = { ended, _ in status = ended }
        call.send([])
        call.halfClose()
        rig.world.run()
        XCTAssertEqual(rig.server.openCallCount, 0)
        XCTAssertEqual(received.count, 0)
        XCTAssertNil(status)
        call.isReadingPaused = false
        XCTAssertEqual(received.count, 0)
        rig.world.run()
        XCTAssertEqual(received, (0..<100).map { [$0] })
        XCTAssertEqual(status, GRPCStatus(.outOfRange, "done"))
        XCTAssertEqual(rig.channel.context.inboundByteCount, 0)
    }

    func testStreamWhoseMessagesNobodyWants() throws {
        let rig = try Rig()
        rig.server.streaming("/s/Some") { stream in
            stream.send([1, 2, 3])
            stream.finish()
        }
        let call = rig.channel.stream("/s/Some")
        var status: GRPCStatus?
        call.onEnd = { ended, _ in status = ended }
        rig.world.run()
        XCTAssertEqual(status, .ok)
        XCTAssertEqual(rig.channel.context.inboundByteCount, 0)
    }

    func testHostileServers() throws {
        for seed in 0..<300 as Range<UInt64> {
            let rig = try Rig()
            let server = try RawServer(rig)
            var random = SeededRandom(seed: seed)
            var results: [Outcome] = []
            for _ in 0..<3 { rig.channel.unary(path, [1], timeout: .seconds(1)) { results.append($0) } }
            let stream = rig.channel.stream(path, timeout: .seconds(1))
            var endCount = 0
            stream.onMessage = { _ in }
            stream.onEnd = { _, _ in endCount += 1 }
            rig.world.run()
            for _ in 0..<30 {
                let count = Int.random(in: 0...40, using: &random)
                let payload = (0..<count).map { _ in UInt8(truncatingIfNeeded: random.next()) }
                server.peer.send(
                    UInt8.random(in: 0...9, using: &random), flags: UInt8(truncatingIfNeeded: random.next()),
                    stream: Int32.random(in: 0...9, using: &random), payload)
                rig.world.run()
            }
            rig.world.advance(.seconds(2))
            XCTAssertEqual(results.count, 3, "seed \(seed)")
            XCTAssertEqual(endCount, 1, "seed \(seed)")
            XCTAssertEqual(rig.channel.context.inboundByteCount, 0, "seed \(seed)")
        }
    }

    func testMessagesOverTheLimit() throws {
        var limits = WireLimits()
        limits.messageByteCountMax = 1000
        let rig = try Rig(client: limits)
        rig.server.unary(path) { call, request in call.respond(bytes(Int(request[0]) * 10)) }
        XCTAssertEqual(failure(rig.unary(path, bytes(1001)))?.code, .resourceExhausted)
        XCTAssertEqual(failure(rig.unary(path, [101]))?.code, .resourceExhausted)
        guard case .success(let answer) = rig.unary(path, [100]) else { return XCTFail("1000 bytes are allowed") }
        XCTAssertEqual(answer.count, 1000)
    }
}
