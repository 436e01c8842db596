import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralSimulator

/// Each kind of write meets an absent and a present variable. At the end all are repeated, with the same answers and no effect.
final class SwiftVariableDrill {
    private enum Write: CaseIterable { case put, delete, create, swap, swapOlder, swapNewer }

    private let client: Exercise
    private var model: [String: GetResponse] = [:]
    private var revision: UInt64 = 0
    private var repetitions: [() async throws -> Void] = []

    init(_ client: Exercise) { self.client = client }

    func play() async throws {
        let (key, longest) = (client.name, client.name + String(repeating: "k", count: 1_024 - client.name.count))
        try await perform(.put, longest)
        for write in Write.allCases.shuffled(using: &client.random) {
            for next in [.delete, write, .put, write] { try await perform(next, key) }
        }
        for repetition in repetitions.shuffled(using: &client.random) { try await repetition() }
        for wrong in ["", longest + "k"] {
            try await client.expectRefusal(of: PutRequest(key: wrong), with: .invalidArgument)
            try await client.expectRefusal(
                of: CompareAndSwapRequest(key: wrong, expectedRevision: 1), with: .invalidArgument)
            try await client.expectRefusal(of: DeleteRequest(key: wrong), with: .invalidArgument)
        }
        try await client.expectRefusal(of: GetRequest(key: ""), with: .invalidArgument)
        let excess = [UInt8](repeating: 1, count: client.cluster.limits(of: 0).workflow.variableValueByteCountMax + 1)
        try await client.expectRefusal(of: PutRequest(key: key, value: excess), with: .invalidArgument)
        for key in [key, longest] {
            try await client.wait(for: "a stale read", toBe: model[key] ?? .init()) {
                try await client.send(GetRequest(key: key, stale: true))
            }
            // Without a request id, each call acts.
            for existed in [model[key] != nil, false] {
                try client.expect("the deletion", await client.send(DeleteRequest(key: key)).existed, is: existed)
            }
        }
    }

    private func perform(_ write: Write, _ key: String) async throws {
        let id = "\(client.name)-\(repetitions.count)"
        let value = Array(client.pick(id, id, "").utf8)
        let current = model[key]?.revision ?? 0
        switch write {
        case .put: try note(key, value, await send(PutRequest(key: key, value: value, requestID: id)).revision)
        case .delete:
            let answer = try await send(DeleteRequest(key: key, requestID: id))
            try client.expect("that it existed", answer.existed, is: model.removeValue(forKey: key) != nil)
        case .create, .swap, .swapOlder, .swapNewer:
            let revisions: [Write: UInt64] = [.swap: revision, .swapOlder: revision - 1, .swapNewer: revision + 1]
            let expected = revisions[write] ?? 0
            let answer = try await send(
                CompareAndSwapRequest(key: key, expectedRevision: expected, value: value, requestID: id))
            if expected == current { try note(key, value, answer.revision) }
            try client.expect(
                "\(write)", answer, is: .init(swapped: expected == current, revision: model[key]?.revision ?? 0))
        }
        try client.expect(
            "the variable after \(write)", await client.send(GetRequest(key: key)), is: model[key] ?? .init())
    }

    private func note(_ key: String, _ value: [UInt8], _ new: UInt64) throws {
        try client.require(new > revision, "the revision \(new) follows \(revision)")
        revision = new
        model[key] = GetResponse(found: true, value: value, revision: new)
    }

    private func send<Request: MethodRequest>(_ request: Request) async throws -> Request.Answer {
        let answer = try await client.send(request)
        repetitions.append { [client] in
            try client.expect("a repeated \(Request.methodPath)", await client.send(request), is: answer)
        }
        return answer
    }
}
