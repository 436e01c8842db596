// swift-tools-version: 6.2
import PackageDescription

let strict: [SwiftSetting] = [
    .swiftLanguageMode(.v6),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("NonisolatedNonsendingByDefault"),
    .treatAllWarnings(as: .error),
]

/// The import table of docs/internals/architecture.md; `make check` holds the sources to it. Folders carry plain names; targets carry
/// the prefix, because their names must be unique in the whole package graph of a user.
func module(_ folder: String, _ dependencies: [Target.Dependency]) -> Target {
    .target(
        name: "Raftoral" + folder, dependencies: dependencies, path: "Sources/\(folder)", swiftSettings: strict)
}

/// A library that is written in C, or headers of one that is installed.
func shims(_ folder: String, _ dependencies: [Target.Dependency] = []) -> Target {
    .target(name: "Raftoral" + folder, dependencies: dependencies, path: "CSystemShims/\(folder)")
}

func library(_ folder: String, pkgConfig: String, debian package: String) -> Target {
    .systemLibrary(
        name: "Raftoral" + folder, path: "CSystemShims/\(folder)", pkgConfig: pkgConfig, providers: [.apt([package])])
}

func program(_ name: String, _ path: String, _ dependencies: [Target.Dependency]) -> Target {
    .executableTarget(name: name, dependencies: dependencies, path: path, swiftSettings: strict)
}

func tests(of folder: String, _ dependencies: [Target.Dependency] = [], exclude: [String] = []) -> Target {
    .testTarget(
        name: folder + "Tests",
        dependencies: [.byName(name: folder == "Raftoral" ? folder : "Raftoral" + folder)] + dependencies,
        path: "Tests/\(folder)Tests", exclude: exclude, swiftSettings: strict)
}

let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let metrics = Target.Dependency.product(name: "CoreMetrics", package: "swift-metrics")
let collections = Target.Dependency.product(name: "DequeModule", package: "swift-collections")
let heaps = Target.Dependency.product(name: "HeapModule", package: "swift-collections")
let arguments = Target.Dependency.product(name: "ArgumentParser", package: "swift-argument-parser")

/// All that `Raftoral` is made of. Who imports `Raftoral` names them too: SwiftPM compiles a module again only when one
/// that it depends on directly has changed, and Swift uses the layout of types from all of them.
let node: [Target.Dependency] = [
    "RaftoralBase", "RaftoralTelemetry", "RaftoralRaft", "RaftoralWorkflow", "RaftoralStorage", "RaftoralTransport",
    "RaftoralProtobuf", "RaftoralMessages", "RaftoralTemporalMessages", "RaftoralEngine", "RaftoralAccess",
    "RaftoralClusterClient", "RaftoralSnapshots", "RaftoralBackup", "RaftoralNode",
    "RaftoralReactor",
]

let package = Package(
    name: "raftoral",
    products: [
        .library(name: "Raftoral", targets: ["Raftoral"]),
        // Clusters in the process of a test, whose time the test advances, and replays: docs/swift/testing-workflows.md.
        .library(name: "RaftoralTesting", targets: ["RaftoralTesting"]),
        // Spans of swift-distributed-tracing for the steps of workflows.
        .library(name: "RaftoralTracing", targets: ["RaftoralTracing"]),
        // A node as a service of swift-service-lifecycle.
        .library(name: "RaftoralLifecycle", targets: ["RaftoralLifecycle"]),
        // Whole clusters over virtual time, with crashes and lost messages: docs/internals/simulator.md.
        .library(name: "RaftoralSimulator", targets: ["RaftoralSimulator", "Simulator"]),
        .executable(name: "raftoral", targets: ["raftoral"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
        .package(url: "https://github.com/apple/swift-metrics", from: "2.13.0"),
        .package(url: "https://github.com/apple/swift-collections", from: "1.6.0"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
        .package(url: "https://github.com/apple/swift-distributed-tracing", from: "1.7.3"),
    ],
    targets: [
        library("CUV", pkgConfig: "libuv", debian: "libuv1-dev"),
        library("CNGHTTP2", pkgConfig: "libnghttp2", debian: "libnghttp2-dev"),
        library("CSQLite", pkgConfig: "sqlite3", debian: "libsqlite3-dev"),
        library("CProtobuf", pkgConfig: "libprotobuf-c", debian: "libprotobuf-c-dev"),
        library("COpenSSL", pkgConfig: "openssl", debian: "libssl-dev"),
        library("CZlib", pkgConfig: "zlib", debian: "zlib1g-dev"),
        library("CMicroHTTPD", pkgConfig: "libmicrohttpd", debian: "libmicrohttpd-dev"),
        shims("CUVShims", ["RaftoralCUV"]),
        shims("CMessages", ["RaftoralCProtobuf"]),
        shims("CTemporalMessages", ["RaftoralCProtobuf"]),
        shims("CRequestCheck"),
        shims("CChecksum"),
        shims("COpenSSLShims", ["RaftoralCOpenSSL"]),
        shims("CMicroHTTPDShims", ["RaftoralCMicroHTTPD"]),

        module("Base", []),
        module("Telemetry", ["RaftoralBase", logging]),
        module("Raft", ["RaftoralBase", collections]),
        module("Workflow", ["RaftoralBase", collections, heaps]),
        module("Storage", ["RaftoralBase", "RaftoralRaft", "RaftoralCSQLite", "RaftoralCChecksum", collections]),
        // Fake disks and work for the tests of several modules and for the simulator.
        module("StorageTesting", ["RaftoralBase", "RaftoralStorage"]),
        module(
            "Transport",
            [
                "RaftoralBase", "RaftoralTelemetry", "RaftoralCNGHTTP2", "RaftoralCOpenSSLShims", "RaftoralCZlib",
                collections, heaps,
            ]),
        module("Protobuf", ["RaftoralBase", "RaftoralCProtobuf"]),
        module(
            "Messages",
            [
                "RaftoralBase", "RaftoralProtobuf", "RaftoralRaft", "RaftoralWorkflow", "RaftoralCProtobuf",
                "RaftoralCMessages",
            ]),
        // The public contract of Temporal, and what the engine keeps.
        module(
            "TemporalMessages",
            ["RaftoralBase", "RaftoralProtobuf", "RaftoralCProtobuf", "RaftoralCTemporalMessages"]),
        module(
            "Engine",
            ["RaftoralBase", "RaftoralWorkflow", "RaftoralProtobuf", "RaftoralTemporalMessages", collections, heaps]),
        module("Access", ["RaftoralBase", "RaftoralTransport"]),
        // `RaftoralClient` is the name of a public class.
        module("ClusterClient", ["RaftoralBase", "RaftoralTransport", "RaftoralProtobuf", "RaftoralMessages"]),
        module(
            "Snapshots",
            [
                "RaftoralBase", "RaftoralTelemetry", "RaftoralRaft", "RaftoralStorage", "RaftoralTransport",
                "RaftoralMessages",
            ]),
        module(
            "Backup",
            [
                "RaftoralBase", "RaftoralRaft", "RaftoralStorage", "RaftoralTransport", "RaftoralMessages",
                "RaftoralSnapshots",
            ]),
        module(
            "Node",
            [
                "RaftoralBase", "RaftoralTelemetry", "RaftoralRaft", "RaftoralWorkflow", "RaftoralStorage",
                "RaftoralTransport", "RaftoralProtobuf", "RaftoralMessages", "RaftoralTemporalMessages",
                "RaftoralEngine", "RaftoralAccess", "RaftoralClusterClient", "RaftoralSnapshots", "RaftoralBackup",
                "RaftoralCMessages", "RaftoralCRequestCheck",
                logging, collections,
            ]),
        module(
            "Reactor",
            [
                "RaftoralBase", "RaftoralTelemetry", "RaftoralCUV", "RaftoralCUVShims", "RaftoralCMicroHTTPD",
                "RaftoralCMicroHTTPDShims", collections, heaps,
            ]),
        .target(
            name: "Raftoral", dependencies: node + [logging, metrics], path: "Sources/Raftoral", swiftSettings: strict),
        module("Testing", ["Raftoral", logging] + node),
        module("Tracing", ["RaftoralWorkflow", .product(name: "Tracing", package: "swift-distributed-tracing")]),
        module(
            "Lifecycle",
            ["Raftoral", .product(name: "ServiceLifecycle", package: "swift-service-lifecycle")] + node),
        module(
            "ClientCommands",
            [
                "RaftoralBase", "RaftoralTelemetry", "RaftoralRaft", "RaftoralWorkflow", "RaftoralStorage",
                "RaftoralTransport", "RaftoralProtobuf",
                "RaftoralMessages", "RaftoralAccess", "RaftoralClusterClient", "RaftoralReactor", arguments,
            ]),
        program("raftoral", "Sources/CommandLine", ["Raftoral", "RaftoralClientCommands", arguments, logging] + node),

        // The real node over virtual time, a fake network and fake disks: docs/internals/simulator.md.
        module(
            "Simulator",
            [
                "RaftoralBase", "RaftoralRaft", "RaftoralWorkflow", "RaftoralStorage", "RaftoralStorageTesting",
                "RaftoralTransport", "RaftoralProtobuf", "RaftoralMessages", "RaftoralTemporalMessages",
                "RaftoralEngine", "RaftoralAccess", "RaftoralClusterClient", "RaftoralSnapshots", "RaftoralBackup",
                "RaftoralNode",
                logging, collections, heaps,
            ]),
        // The name that it had in release 0.1.0.
        .target(
            name: "Simulator", dependencies: ["RaftoralSimulator"], path: "Sources/SimulatorName", swiftSettings: strict
        ),
        program("raftoral-sim", "Sources/SimulatorCommand", ["RaftoralBase", "RaftoralSimulator", arguments]),

        // The programs of docs/swift/embedding.md: `swift run greeter`, `swift run caller HOST:PORT`.
        program("greeter", "Examples/Greeter", ["Raftoral"] + node),
        program("caller", "Examples/Caller", ["Raftoral"] + node),
        // The program of docs/swift/workflows.md: `swift run orders`.
        program("orders", "Examples/Orders", ["Raftoral"] + node),
        // Nodes for Tests/Python/test_order_kills.py.
        program("order-service", "Tests/OrderService", ["Raftoral", "RaftoralTesting"] + node),
        // The program of docs/internals/simulator.md: `swift run transfers`.
        program("transfers", "Examples/Transfers", ["RaftoralSimulator"]),

        // The core against recorded traces: `swift run raft-conformance [FOLDER]`.
        .target(
            name: "RaftoralRaftTrace", dependencies: ["RaftoralBase", "RaftoralRaft"], path: "Tests/RaftTrace",
            swiftSettings: strict),
        program("raft-conformance", "Tests/RaftConformance", ["RaftoralRaftTrace"]),
        program("raft-bench", "Sources/RaftBench", ["RaftoralBase", "RaftoralRaft"]),

        program(
            "grpc-interop-client", "Tests/GRPCInterop", ["RaftoralBase", "RaftoralTransport", "RaftoralReactor"]),
        // What official gRPC clients are run against.
        program(
            "grpc-interop-server", "Tests/GRPCInteropServer",
            [
                "RaftoralBase", "RaftoralTransport", "RaftoralProtobuf", "RaftoralMessages", "RaftoralReactor",
                "RaftoralTestMessages",
                collections,
            ]),
        // What benchmarks and foreign clients call.
        program(
            "grpc-echo-server", "Sources/EchoServer",
            [
                "RaftoralBase", "RaftoralTelemetry", "RaftoralProtobuf", "RaftoralMessages", "RaftoralTransport",
                "RaftoralReactor",
            ]),

        // All that proto3 has, as scripts/messages makes it.
        .target(
            name: "RaftoralCTestMessages", dependencies: ["RaftoralCProtobuf"], path: "Tests/Messages/C"),
        .target(
            name: "RaftoralTestMessages",
            dependencies: ["RaftoralBase", "RaftoralProtobuf", "RaftoralCProtobuf", "RaftoralCTestMessages"],
            path: "Tests/Messages/Swift", swiftSettings: strict),

        tests(of: "Base"),
        tests(of: "Telemetry", ["RaftoralBase"]),
        tests(of: "Raft", ["RaftoralBase", "RaftoralRaftTrace"], exclude: ["Traces"]),
        tests(of: "Workflow", ["RaftoralBase"]),
        tests(
            of: "Storage",
            ["RaftoralBase", "RaftoralRaft", "RaftoralReactor", "RaftoralStorageTesting", "RaftoralCChecksum"]),
        tests(of: "Transport", ["RaftoralBase", "RaftoralCNGHTTP2"]),
        tests(of: "Messages", ["RaftoralBase", "RaftoralRaft", "RaftoralWorkflow", "RaftoralTestMessages"]),
        tests(
            of: "Engine",
            ["RaftoralBase", "RaftoralWorkflow", "RaftoralProtobuf", "RaftoralMessages", "RaftoralTemporalMessages"]),
        tests(
            of: "Node",
            [
                "RaftoralBase", "RaftoralRaft", "RaftoralTransport", "RaftoralProtobuf", "RaftoralMessages",
                "RaftoralWorkflow", "RaftoralEngine", "RaftoralTemporalMessages",
            ]),
        tests(of: "Reactor", ["RaftoralBase"]),
        tests(of: "Raftoral", node + [logging, metrics]),
        tests(of: "Testing", ["Raftoral"] + node),
        tests(
            of: "Tracing",
            ["Raftoral", "RaftoralTesting", .product(name: "InMemoryTracing", package: "swift-distributed-tracing")]
                + node),
        tests(
            of: "Lifecycle",
            ["Raftoral", logging, .product(name: "ServiceLifecycle", package: "swift-service-lifecycle")] + node),
        tests(
            of: "Simulator",
            [
                "RaftoralBase", "RaftoralStorage", "RaftoralStorageTesting", "RaftoralTransport", "RaftoralProtobuf",
                "RaftoralMessages",
                "RaftoralTemporalMessages", "RaftoralWorkflow", "RaftoralNode", logging, "raftoral-sim", "transfers",
            ]),
    ]
)

// `make reference` only: programs that use the library need no generator of documents.
if Context.environment["RAFTORAL_REFERENCE"] != nil {
    package.dependencies.append(.package(url: "https://github.com/swiftlang/swift-docc-plugin", from: "1.5.0"))
}

// `make fuzz` only: libFuzzer brings its own `main`, so that nothing else can be built with it.
if Context.environment["RAFTORAL_FUZZ"] != nil {
    package.targets.append(
        .executableTarget(
            name: "raftoral-fuzz",
            dependencies: [
                "RaftoralBase", "RaftoralRaft", "RaftoralWorkflow", "RaftoralStorage", "RaftoralTransport",
                "RaftoralProtobuf", "RaftoralMessages", "RaftoralNode",
            ],
            path: "Tests/Fuzz",
            swiftSettings: strict + [.unsafeFlags(["-parse-as-library"])]))
}
