import RaftoralWorker

struct Archive: Workflow {
    func run(_ pages: Int, _ context: Context<Self>) async throws -> String {
        try await context.step("scan", on: .threadPool) { String(repeating: "x", count: pages * 1_000_000) }
    }
}

func archive(with configuration: WorkerConfiguration) async throws {
    let store = try FolderPayloadStore("/mnt/values")
    try await withWorker(configuration, workflows: Archive(), store: store) { worker in
        print(try await worker.start(Archive.self, 3).result().utf8.count)
    }
}

/// The client of a service that keeps files.
protocol Bucket: Sendable {
    func upload(_ data: [UInt8], as name: String) async throws
    func download(_ name: String, firstBytes: Int) async throws -> [UInt8]?
}

struct BucketStore: PayloadStore {
    let bucket: any Bucket

    func put(_ name: String, _ data: [UInt8]) async throws { try await bucket.upload(data, as: name) }

    func get(_ name: String, byteCountMax: Int) async throws -> [UInt8]? {
        try await bucket.download(name, firstBytes: byteCountMax)
    }
}
