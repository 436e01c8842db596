import Foundation
import Raftoral
import RaftoralBase
import XCTest

final class WorkerStartTests: LoopTestCase {
    private static let double = Scripted { number, context in try await context.step("double") { 2 * number } }

    override func setUpWithError() throws {
        // Starting the first process opens descriptors that stay.
        _ = try TLSTests.folder.get()
        try super.setUpWithError()
    }

    /// The result of a run, or why the worker has not started.
    private static func outcome(_ configuration: WorkerConfiguration, security: ClientSecurityFiles? = nil) async
        -> String
    {
        do {
            return try await withWorker(configuration, workflows: double, security: security, log: .silent) {
                "\(try await $0.start(Scripted.self, 21).result())"
            }
        } catch {
            return "\(error)"
        }
    }

    private static func expect(_ text: String, has part: String, line: UInt = #line) {
        XCTAssertTrue(text.contains(part), text, line: line)
    }

    func test_aWrongConfigurationIsRefusedAtOnce() throws {
        let silent = try silentAddress(on: loop)
        try onLoop {
            Self.expect(await Self.outcome(WorkerConfiguration(peers: [])), has: "`peers` is empty")
            for lease in [Duration.milliseconds(999), .seconds(61), .seconds(-1)] {
                var configuration = WorkerConfiguration(peers: [silent])
                configuration.lease = lease
                Self.expect(await Self.outcome(configuration), has: "choose one from 1 to 60 seconds")
            }
        }
        XCTAssertThrowsError(try WorkflowWorker(WorkerConfiguration(peers: [silent]), log: .silent) {}) {
            Self.expect("\($0)", has: "it has no workflow")
        }
    }

    func test_theEnvironmentNamesTheCluster() throws {
        func read(_ variables: [String: String]) throws -> EnvironmentSettings {
            try EnvironmentSettings { variables[String($0.dropFirst("RAFTORAL_".count))] }
        }
        var configuration = WorkerConfiguration(try read([:]))
        XCTAssertEqual("\(configuration.peers) \(configuration.namespace)", "[127.0.0.1:7233] default")
        let variables = ["ADDRESS": "127.0.0.1:1, [::1]:2", "NAMESPACE": "a", "CLIENT_NAMESPACE": "b", "TOKEN": "t"]
        configuration = WorkerConfiguration(try read(variables))
        XCTAssertEqual("\(configuration.peers) \(configuration.namespace)", "[127.0.0.1:1, [::1]:2] b")
        configuration.peers[0].port = 3
        XCTAssertThrowsError(try WorkflowWorker(configuration, log: .silent) { Self.double }) {
            Self.expect("\($0)", has: "only for RAFTORAL_ADDRESS")
        }
        for wrong in ["127.0.0.1", "127.0.0.1:0", ""] {
            XCTAssertThrowsError(try read(["ADDRESS": "127.0.0.1:1,\(wrong)"])) {
                Self.expect("\($0)", has: "RAFTORAL_ADDRESS: '\(wrong)' is not")
            }
        }
        var expected = ClientSecurityFiles()
        (expected.trusted, expected.certificate, expected.key, expected.token) = ("a", "b", "c", "d")
        XCTAssertEqual(
            try read(["TLS_CA": "a", "TLS_CERT": "b", "TLS_KEY": "c", "TOKEN_FILE": "d"]).security, expected)
        XCTAssertTrue(try read(["TLS": "true"]).security.isTLS)
        XCTAssertTrue(try read(["TLS": "Off"]).security.allowsCleartextToken)
        let wrongToken = WorkerConfiguration(try read(["ADDRESS": "127.0.0.1:1", "TOKEN": "two words"]))
        XCTAssertThrowsError(try WorkflowWorker(wrongToken, log: .silent) { Self.double }) {
            Self.expect("\($0)", has: "RAFTORAL_TOKEN: a token is")
        }
    }

    func test_aWorkerWithoutAClusterGivesUpInTime_orStopsWhenItIsAsked() throws {
        let silent = try silentAddress(on: loop)
        try onLoop {
            var configuration = WorkerConfiguration(peers: [silent])
            configuration.startTimeout = .milliseconds(200)
            Self.expect(await Self.outcome(configuration), has: "no node has accepted the worker in time")
            configuration.startTimeout = nil
            configuration.lease = .seconds(1)
            let log = Happenings()
            let worker = try WorkflowWorker(configuration, log: log.logger) { Self.double }
            let serving = Task { try await worker.serve() }
            try await log.wait(for: "\(silent)")
            worker.stop()
            try await serving.value
        }
    }

    func test_aWorkerStopsWhileItWaitsForItsDeclarations() throws {
        let silent = try silentAddress(on: loop)
        try onLoop {
            var registry = WorkflowRegistry()
            registry.app = "mails"
            registry.register(Self.double)
            registry.declare(StepQueue("mail", limit: 1))
            let worker = try WorkflowWorker(WorkerConfiguration(peers: [silent]), registry: registry, log: .silent)
            worker.stop()
            try await worker.serve()
        }
    }

    func test_aServerWithoutTheServiceCountsAsAnOldCluster() throws {
        let loop = loop
        try onLoop {
            let server = try await RunningServer.start(on: loop, address: .anyPort) { _ in }
            Self.expect(await Self.outcome(WorkerConfiguration(peers: [server.address])), has: "upgrade all its nodes")
            await server.shutdown()
        }
    }

    func test_aMissingNamespaceIsNamed() throws {
        try withPlainNodes { _, plain in
            let text = await Self.outcome(WorkerConfiguration(peers: plain.peers, namespace: "shpo"))
            Self.expect(text, has: "raftoral namespace create shpo")
        }
    }

    func test_aWorkerNeedsTheRoleOfOne_overTLS_andFollowsItsTokenFile() throws {
        let (certificates, folder) = (try TLSTests.folder.get(), try temporaryDirectory(self))
        let files = [
            "worker": "worker-secret-of-the-test", "reader": "reader-secret-of-the-test", "unknown": "nobody's",
            "cluster": "cluster-secret-of-the-test", "bare": "bare-secret-of-the-test",
            "access": """
            token worker sha256:caf255a635b6b76535b30e004e65b8a68aa8afeedcc4b203e3a0d29d693b3444 worker:default operator:default
            token reader sha256:c6c7243b9fa038092c4325151916a9fc79895abcf8680d2b1d38f42a3ce4e3d3 reader
            token bare sha256:b35879f7c00d15d968c1397394889a8547e99815c2a65dbe360c8caad6d07d75 worker:default
            """,
        ]
        for (name, text) in files { try text.write(toFile: "\(folder)/\(name)", atomically: false, encoding: .utf8) }
        let nodes = TestNodes(loop: loop)
        try onLoop {
            var own = SecurityFiles()
            own.tlsCertificate = certificates + "/node.pem"
            own.tlsKey = certificates + "/node.key"
            own.tlsCA = certificates + "/ca.pem"
            own.clusterToken = folder + "/cluster"
            own.access = folder + "/access"
            let node = try await nodes.start(
                NodeConfiguration(address: .anyPort, dataDirectory: "/data", bootstrap: true), security: own)
            let configuration = WorkerConfiguration(peers: [node.address])
            var security = ClientSecurityFiles()
            security.trusted = certificates + "/ca.pem"
            for token in [nil, "unknown", "reader"] {
                security.token = token.map { "\(folder)/\($0)" }
                let text = await Self.outcome(configuration, security: security)
                Self.expect(text, has: "the role 'worker' in the namespace 'default'")
            }
            security.token = folder + "/bare"
            var declaring = WorkflowRegistry()
            declaring.app = "shop"
            declaring.register(Self.double)
            declaring.declare(StepQueue("mail", limit: 1))
            do {
                try await WorkflowWorker(configuration, registry: declaring, security: security, log: .silent).serve {
                    _ in
                    XCTFail("it runs without its limit")
                }
            } catch { Self.expect("\(error)", has: "give it the role 'application'") }
            security.token = folder + "/worker"
            let result = await Self.outcome(configuration, security: security)
            XCTAssertEqual(result, "42")

            let (log, file) = (Happenings(), folder + "/worker")
            try await withWorker(configuration, workflows: Self.double, security: security, log: log.logger) { _ in
                try "expired".write(toFile: file, atomically: true, encoding: .utf8)
                try await log.wait(for: "this worker has no session with the cluster")
                try "worker-secret-of-the-test".write(toFile: file, atomically: true, encoding: .utf8)
                let renewed = try await node.start(Scripted.self, 2).result()
                XCTAssertEqual(renewed, 4)
            }
            await node.shutdown()
        }
    }
}
