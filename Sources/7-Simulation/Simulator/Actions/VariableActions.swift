import RaftoralAuditor
import RaftoralMessages

extension Action {
    static let ofVariables: [Action] = [
        client("variable", .variables, weight: 8, [.word(["put", "put", "swap", "get", "remove"])]) { clients, step in
            let (key, value) = ("lock", Array(step.tag.utf8))
            var seen: (value: [UInt8], revision: UInt64)?
            switch step[0] {
            case "put":
                seen = await clients.write(PutRequest(key: key, value: value, requestID: step.tag), step)
                    .map { (value, $0.revision) }
            case "swap":
                let request = CompareAndSwapRequest(
                    key: key, expectedRevision: clients.revisions[key] ?? 0, value: value, requestID: step.tag)
                seen = await clients.write(request, step).flatMap { $0.swapped ? (value, $0.revision) : nil }
            case "get":
                seen = await clients.read(GetRequest(key: key), step).flatMap {
                    $0.found ? ($0.value, $0.revision) : nil
                }
            default: await clients.write(DeleteRequest(key: key, requestID: step.tag), step)
            }
            guard let seen else { return }
            clients.revisions[key] = seen.revision
            clients.auditor.note(seen.value, revision: seen.revision, of: key)
        }
    ]
}
