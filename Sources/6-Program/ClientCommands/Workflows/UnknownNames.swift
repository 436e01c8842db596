import RaftoralBase
import RaftoralMessages

extension ClusterClient {
    /// A filter with a misspelt name is valid, and its answer is misleading. Some roles may not ask.
    func warnOfUnknownNames(in query: String, of kind: ListedKind = .workflows, _ namespace: String) async {
        guard !query.isEmpty,
            let answer = try? await call(CheckFilterRequest(namespace: namespace, query: query, kind: kind))
        else { return }
        for name in answer.unknownNames {
            Console.error(
                "! The search attribute \(name) is not registered, and no run has it. Check its spelling."
                    .escapingControls())
        }
    }
}
