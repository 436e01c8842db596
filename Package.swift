// swift-tools-version: 6.2
import PackageDescription

/// The import rules: the folder of each module, and what its files may import. `make check` holds the sources to this table. Every
/// module may also import Base and Telemetry, and none a higher layer. docs/internals/architecture.md says what they are for.
let imports: KeyValuePairs = [
    "1-Foundations/LibC": "Glibc",
    "1-Foundations/Base": "LibC Synchronization",
    "1-Foundations/Telemetry": "Logging LibC Synchronization",
    "1-Foundations/Raft": "",
    "1-Foundations/Storage": "Raft CSQLite CChecksum CZstd Glibc",
    "1-Foundations/Transport": "CNGHTTP2 CHTTPParser COpenSSLShims CZlib FoundationEssentials LibC",
    "1-Foundations/Reactor": "CUV CUVShims CCurlShims LibC Synchronization",
    "1-Foundations/Protobuf": "CProtobuf LibC",
    "Generated/CoreMessages": "Protobuf CProtobuf CMessages",
    "Generated/CoreTemporalMessages": "Protobuf CProtobuf CTemporalMessages",
    "Generated/Messages": "Protobuf CoreMessages Raft CProtobuf CMessages",
    "Generated/TemporalMessages": "Protobuf CoreTemporalMessages CProtobuf CTemporalMessages",
    "Generated/EngineMessages": "Protobuf TemporalMessages CProtobuf CTemporalMessages CEngineMessages",
    "Generated/OperatorMessages": "Protobuf TemporalMessages CProtobuf CTemporalMessages",
    "2-Server/Credentials": "Transport FoundationEssentials",
    "2-Server/Access": "Transport Messages Credentials CSignatureShims Glibc",
    "2-Server/ObjectStores": "Transport Credentials Reactor COpenSSL CExpat FoundationEssentials LibC",
    "2-Server/ClusterClient": "Transport Protobuf CoreMessages",
    "2-Server/ClusterViews": "Messages",
    "2-Server/Router": "Transport Protobuf Messages Access",
    "2-Server/Cluster":
        "Raft Storage Transport Protobuf Messages Access ClusterClient ClusterViews Router CMessages Synchronization",
    "2-Server/Archive": "Raft Storage Protobuf Messages Access ClusterClient ClusterViews Cluster CArchiveShims CZstd",
    "2-Server/ProtoJSON": "Transport Protobuf CMessages CPublicAPI",
    "2-Server/Web":
        "Storage Transport Protobuf Messages Access ProtoJSON Router ClusterClient Cluster Page FoundationEssentials Glibc",
    "2-Server/Audit": "Transport Protobuf Messages Access ProtoJSON Router Cluster Reactor",
    "3-StateMachine/Model": "Protobuf CoreMessages CoreTemporalMessages",
    "3-StateMachine/Engine": "Protobuf Messages TemporalMessages EngineMessages OperatorMessages Model",
    "4-Services/Runtime": "Transport Protobuf CoreMessages Model Dispatch FoundationEssentials LibC Synchronization",
    "4-Services/RemoteRuntime": "Transport CoreMessages ClusterClient Model Runtime Synchronization",
    "4-Services/Workflows":
        "Storage Transport Protobuf Messages TemporalMessages EngineMessages OperatorMessages Model Runtime Engine Router Cluster CRequestCheck Glibc",
    "4-Services/Features":
        "Storage Transport Protobuf Messages TemporalMessages EngineMessages OperatorMessages ClusterClient ClusterViews ProtoJSON Model Engine Router Cluster Archive Workflows",
    "4-Services/Migrations":
        "Raft Storage Messages TemporalMessages EngineMessages Model Engine Router Cluster Workflows",
    "4-Services/Node":
        "Storage Transport Protobuf Messages TemporalMessages OperatorMessages Model Runtime Engine Router Cluster Archive Workflows Features Migrations",
    "5-Libraries/Client":
        "Transport Protobuf CoreMessages CoreTemporalMessages Credentials ClusterClient Model Runtime Reactor Logging FoundationEssentials LibC",
    "5-Libraries/Worker":
        "Protobuf CoreMessages Credentials ClusterClient Runtime RemoteRuntime Reactor Client Logging LibC Synchronization",
    "5-Libraries/S3": "Reactor ObjectStores Client",
    "5-Libraries/WorkerLifecycle": "Worker ServiceLifecycle",
    "5-Libraries/Raftoral":
        "Raft Storage Transport Protobuf Messages Access ClusterClient ClusterViews Cluster Archive Model Runtime Node Web Audit Reactor ObjectStores Client Worker CoreMetrics Logging FoundationEssentials Synchronization",
    "5-Libraries/Testing": "Storage Reactor Cluster Raftoral",
    "5-Libraries/Tracing": "Runtime swift-distributed-tracing",
    "5-Libraries/Lifecycle": "Raftoral WorkerLifecycle ServiceLifecycle",
    "6-Program/Transfer":
        "Storage Transport Protobuf Messages TemporalMessages EngineMessages OperatorMessages Access ClusterClient ClusterViews ProtoJSON Engine Glibc",
    "6-Program/Arguments": "FoundationEssentials Glibc",
    "6-Program/ClientCommands":
        "Storage Transport Protobuf Messages TemporalMessages OperatorMessages Access ClusterClient ClusterViews ProtoJSON Model Engine Reactor Transfer Arguments FoundationEssentials Glibc",
    "6-Program/CommandLine":
        "Storage Transport Messages Access ClusterClient ClusterViews Runtime Cluster Archive Workflows Features Node Reactor ObjectStores Raftoral Transfer ClientCommands Arguments FoundationEssentials Glibc Synchronization",
    "7-Simulation/StorageTesting": "Storage",
    "7-Simulation/Auditor": "Transport Protobuf TemporalMessages OperatorMessages",
    "7-Simulation/Simulator":
        "Raft Storage StorageTesting Transport Protobuf Messages TemporalMessages EngineMessages OperatorMessages ClusterClient ClusterViews Cluster Archive Model Runtime RemoteRuntime Engine Router Workflows Node Web Transfer Auditor Foundation Glibc",
    "7-Simulation/Drills":
        "Raft Storage Transport Protobuf Messages TemporalMessages EngineMessages OperatorMessages Cluster Archive Model Runtime Engine Node Auditor Simulator Foundation",
    "7-Simulation/SimulatorCommand": "Simulator Drills Arguments Foundation",
]

/// Each folder Tests/Swift/NAMETests, and the modules that it needs besides NAME and those below it.
let tests: KeyValuePairs = [
    "Base": "", "Telemetry": "", "Raft": "RaftTrace", "Storage": "Reactor StorageTesting", "Transport": "",
    "Reactor": "Transport", "ObjectStores": "",
    "Messages": "TestMessages EngineMessages OperatorMessages Cluster", "Access": "",
    "Router": "Reactor OperatorMessages",
    "Cluster": "", "Archive": "Reactor", "Engine": "EngineTrace",
    "Runtime": "Engine RemoteRuntime",
    "Workflows": "Reactor Features", "Features": "StorageTesting EngineTrace", "Migrations": "Features StorageTesting",
    "Raftoral": "", "Arguments": "",
    "Testing": "subscription",
    "Simulator": "Drills raftoral-sim transfers",
]

/// The modules of other packages. Only adapters import them, inside `#if TRAIT`.
let libraries: [String: Target.Dependency] = [
    "CoreMetrics": product("CoreMetrics", of: "swift-metrics", trait: "Metrics"),
    "Logging": product("Logging", of: "swift-log", trait: "Logging"),
    "ServiceLifecycle": product("ServiceLifecycle", of: "swift-service-lifecycle", trait: "Lifecycle"),
    "swift-distributed-tracing": product("Tracing", of: "swift-distributed-tracing", trait: "Tracing"),
]
let toolchain: Set = ["Dispatch", "Foundation", "FoundationEssentials", "Glibc", "Synchronization"]

func product(_ name: String, of package: String, trait: String) -> Target.Dependency {
    .product(name: name, package: package, condition: .when(traits: [trait]))
}

/// The name of a target must be unique in the whole package graph of a user, so that of a module has a prefix.
func targetName(_ module: String) -> String {
    module == "Raftoral" || module.first?.isLowercase == true ? module : "Raftoral" + module
}

func moduleName(_ folder: String) -> String { String(folder.split(separator: "/").last ?? "") }

/// The modules and all below them. SwiftPM compiles a module again only when a direct dependency has changed, but Swift uses the
/// layout of types from all of them.
func dependencies(_ modules: String) -> [Target.Dependency] {
    var names = modules.split(separator: " ").map(String.init)
    var next = 0
    while next < names.count {
        let below = imports.first { moduleName($0.key) == names[next] }?.value.split(separator: " ") ?? []
        names += below.map(String.init).filter { !names.contains($0) }
        next += 1
    }
    return Set(names).subtracting(toolchain).sorted().map { libraries[$0] ?? .target(name: targetName($0)) }
}

let strict: [SwiftSetting] = [
    .swiftLanguageMode(.v6),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("NonisolatedNonsendingByDefault"),
    .treatAllWarnings(as: .error),
]

func program(_ name: String, _ path: String, _ modules: String) -> Target {
    .executableTarget(
        name: name, dependencies: dependencies("Base Telemetry " + modules), path: path, swiftSettings: strict)
}

func module(_ folder: String, _ allowed: String) -> Target {
    let path = "Sources/" + folder
    let module = moduleName(folder)
    if let name = ["CommandLine": "raftoral", "SimulatorCommand": "raftoral-sim"][module] {
        return program(name, path, allowed)
    }
    let common = ["LibC": "", "Base": "", "Telemetry": "Base "][module] ?? "Base Telemetry "
    return .target(
        name: targetName(module), dependencies: dependencies(common + allowed), path: path, swiftSettings: strict)
}

func test(_ module: String, _ others: String) -> Target {
    .testTarget(
        name: module + "Tests", dependencies: dependencies("Base Telemetry \(module) \(others)"),
        path: "Tests/Swift/\(module)Tests", exclude: ["Raft", "Engine"].contains(module) ? ["Traces"] : [],
        swiftSettings: strict)
}

/// A library that is written in C.
func shims(_ path: String, _ modules: String = "") -> Target {
    .target(name: targetName(moduleName(path)), dependencies: dependencies(modules), path: path)
}

/// The headers of a library that is installed. Without `pkgConfig`, its module map says what to link.
func library(_ folder: String, pkgConfig: String? = nil, debian package: String) -> Target {
    .systemLibrary(
        name: targetName(folder), path: "CSystemShims/\(folder)", pkgConfig: pkgConfig, providers: [.apt([package])])
}

let package = Package(
    name: "raftoral",
    products: [
        .library(name: "Raftoral", targets: ["Raftoral"]),
        // Calls a cluster that runs elsewhere, and links no node: docs/swift/client.md.
        .library(name: "RaftoralClient", targets: ["RaftoralClient"]),
        // Executes workflows for a cluster that runs elsewhere, and links no node.
        .library(name: "RaftoralWorker", targets: ["RaftoralWorker"]),
        // A bucket as the store of large values: docs/swift/large-values.md.
        .library(name: "RaftoralS3", targets: ["RaftoralS3"]),
        // Clusters in the process of a test, whose time the test advances, and replays: docs/swift/workflows.md#testing.
        .library(name: "RaftoralTesting", targets: ["RaftoralTesting"]),
        // Spans of swift-distributed-tracing for the steps of workflows.
        .library(name: "RaftoralTracing", targets: ["RaftoralTracing"]),
        // A node as a service of swift-service-lifecycle.
        .library(name: "RaftoralLifecycle", targets: ["RaftoralLifecycle"]),
        // A worker as such a service, without the node.
        .library(name: "RaftoralWorkerLifecycle", targets: ["RaftoralWorkerLifecycle"]),
        // Whole clusters over virtual time, with crashes and lost messages: docs/internals/simulator.md.
        .library(name: "RaftoralSimulator", targets: ["RaftoralSimulator"]),
        .executable(name: "raftoral", targets: ["raftoral"]),
    ],
    // Each adds API for one package. Without them, a build fetches nothing: docs/swift/embedding.md.
    traits: [
        .trait(name: "Logging", description: "`logger:` arguments and `context.logger`, for swift-log"),
        .trait(name: "Metrics", description: "`SwiftMetricsBackend`, for swift-metrics"),
        .trait(name: "Tracing", description: "The library RaftoralTracing, for swift-distributed-tracing"),
        .trait(
            name: "Lifecycle",
            description: "The libraries RaftoralLifecycle and RaftoralWorkerLifecycle, for swift-service-lifecycle"),
        .default(enabledTraits: ["Logging", "Metrics", "Tracing", "Lifecycle"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-log", from: "1.14.0"),
        .package(url: "https://github.com/apple/swift-metrics", from: "2.10.1"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.11.0"),
        .package(url: "https://github.com/apple/swift-distributed-tracing", from: "1.4.1"),
    ],
    targets: [
        library("CUV", pkgConfig: "libuv", debian: "libuv1-dev"),
        library("CNGHTTP2", pkgConfig: "libnghttp2", debian: "libnghttp2-dev"),
        library("CProtobuf", pkgConfig: "libprotobuf-c", debian: "libprotobuf-c-dev"),
        library("COpenSSL", pkgConfig: "openssl", debian: "libssl-dev"),
        library("CZlib", pkgConfig: "zlib", debian: "zlib1g-dev"),
        // It has no file for pkg-config.
        library("CHTTPParser", debian: "libhttp-parser-dev"),
        // Only nodes need these. SwiftPM would warn clients and workers of a missing file for pkg-config.
        library("CSQLite", debian: "libsqlite3-dev"),
        library("CZstd", debian: "libzstd-dev"),
        library("CExpat", debian: "libexpat1-dev"),
        shims("CSystemShims/CUVShims", "CUV"),
        shims("CSystemShims/CCurlShims"),
        shims("CSystemShims/CRequestCheck"),
        shims("CSystemShims/CChecksum"),
        shims("CSystemShims/COpenSSLShims", "COpenSSL"),
        shims("CSystemShims/CArchiveShims", "COpenSSL"),
        shims("CSystemShims/CSignatureShims", "COpenSSL"),
        shims("Sources/Generated/CMessages", "CProtobuf"),
        shims("Sources/Generated/CTemporalMessages", "CProtobuf CRequestCheck"),
        shims("Sources/Generated/CEngineMessages", "CProtobuf CTemporalMessages"),
        shims("Sources/Generated/CPublicAPI"),
        .target(name: "RaftoralPage", path: "Sources/2-Server/Page", exclude: ["files"]),

        // The programs of docs/swift/embedding.md.
        program("greeter", "Examples/Greeter", "Raftoral"),
        program("caller", "Examples/Caller", "Client"),
        program("heartbeat", "Examples/Heartbeat", "Raftoral"),
        // The program of docs/swift/workers.md.
        program("welcome-worker", "Examples/Worker", "Worker"),
        // The program of docs/swift/limits.md.
        program("report-worker", "Examples/Limits", "Worker"),
        // The program of docs/swift/objects.md.
        program("accounts", "Examples/Accounts", "Worker"),
        // The program of docs/tutorials/swift.md.
        program("payroll", "Examples/Payroll", "Raftoral"),
        // The program of docs/swift/workflows.md.
        program("orders", "Examples/Orders", "Raftoral"),
        // The program of docs/swift/workflows.md#continue-as-new.
        program("subscription", "Examples/Subscription", "Raftoral"),
        // The program of docs/internals/simulator.md.
        program("transfers", "Examples/Transfers", "Simulator"),
        // What benchmarks and foreign clients call.
        program("grpc-echo-server", "Benchmarks/EchoServer", "Messages Transport Reactor"),
        program("function-steps", "Benchmarks/SwiftWorker", "Worker"),
        program("raft-bench", "Benchmarks/RaftBench", "Raft"),

        // Nodes and workers with Swift code, for Tests/Python.
        program("order-service", "Tests/Programs/OrderService", "S3 Testing"),
        program("contract-interpreter", "Tests/Python/contract/swift", "Raftoral Worker"),
        // The nodes that finish the Swift runs of each release.
        program("unfinished-runs-c115e7a5", "Tests/Releases/c115e7a5/unfinished/Swift", "Raftoral"),
        program("unfinished-runs-f52dc2b2", "Tests/Releases/f52dc2b2/unfinished/Swift", "Raftoral Worker"),
        // The core against recorded traces.
        .target(
            name: "RaftoralRaftTrace", dependencies: dependencies("Base Raft"), path: "Tests/Swift/RaftTrace",
            swiftSettings: strict),
        program("raft-conformance", "Tests/Programs/RaftConformance", "RaftTrace"),
        // Plays the scripts in Tests/Swift/EngineTests/Traces.
        .target(
            name: "RaftoralEngineTrace", dependencies: dependencies("Base Engine"), path: "Tests/Swift/EngineTrace",
            swiftSettings: strict),
        // What Tests/Python/protocols/test_json.py compares with Python's protobuf.
        program("json-transcoder", "Tests/Programs/JSONTranscoder", "ProtoJSON"),
        program("grpc-interop-client", "Tests/Programs/GRPCInterop", "Transport Reactor"),
        // What official gRPC clients are run against.
        program("grpc-interop-server", "Tests/Programs/GRPCInteropServer", "Messages Transport Reactor TestMessages"),
        // All that proto3 has, as scripts/messages makes it.
        .target(name: "RaftoralCTestMessages", dependencies: dependencies("CProtobuf"), path: "Tests/Swift/Messages/C"),
        .target(
            name: "RaftoralTestMessages", dependencies: dependencies("Base Protobuf CTestMessages"),
            path: "Tests/Swift/Messages/Swift", swiftSettings: strict),
    ] + imports.map(module) + tests.map(test)
)

// `make quick` only: one test target, and what it needs.
if let module = Context.environment["RAFTORAL_QUICK"] {
    var needed: Set = [module + "Tests"]
    for _ in package.targets {
        for target in package.targets where needed.contains(target.name) {
            for case .targetItem(let name, _) in target.dependencies { needed.insert(name) }
        }
    }
    package.targets.removeAll { !needed.contains($0.name) }
    package.products = []
    // SwiftPM fetches a package that no target names, even if all traits are disabled.
    package.dependencies = []
    for target in package.targets {
        target.dependencies.removeAll { if case .productItem = $0 { true } else { false } }
    }
}

// The checked build of scripts/swift-build.sh. A flag on the command line would also reach the targets that stay unoptimized.
let isChecked = Context.environment["RAFTORAL_CHECKED"] != nil

// All modules of the product have one level of optimization: `-O` in a release, and `-Osize`, which compiles sooner, in the checked
// build. Tests and examples would take longer to optimize than to run, and Swift 6.3.1 crashes when it optimizes the simulator.
for target in package.targets {
    let isSimulator = ["RaftoralSimulator", "RaftoralDrills"].contains(target.name)
    guard isChecked || isSimulator else { continue }
    let isProduct = target.path?.hasPrefix("Sources/") == true && !isSimulator
    target.swiftSettings? += [.unsafeFlags([isProduct ? "-Osize" : "-Onone"], .when(configuration: .release))]
}

// `make fuzz` only: libFuzzer brings its own `main`, so that nothing else can be built with it.
if Context.environment["RAFTORAL_FUZZ"] != nil {
    let fuzzer = program(
        "raftoral-fuzz", "Tests/Programs/Fuzz", "Migrations Features StorageTesting Web Simulator ObjectStores")
    fuzzer.swiftSettings = strict + [.unsafeFlags(["-parse-as-library"])]
    package.targets.append(fuzzer)
    let wholeModule = ["-whole-module-optimization", "-disable-batch-mode", "-num-threads", "2"]
    for target in package.targets where target.type == .regular { target.swiftSettings? += [.unsafeFlags(wholeModule)] }
}
