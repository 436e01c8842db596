import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralWorkflows

/// Carries messages between the shards of a namespace, and stores the answers that this group has given.
package final class Messaging: Feature {
    package static var tables: Tables {
        Tables(
            creation: """
                CREATE TABLE IF NOT EXISTS message_answers (
                    namespace INTEGER, sender INTEGER, id INTEGER, answer BLOB NOT NULL,
                    PRIMARY KEY (namespace, sender, id)) WITHOUT ROWID;
                """, removal: "DELETE FROM message_answers;")
    }

    package static var runIndex: (any RunIndex.Type)? { MessageRow.self }

    package init(_ stored: StoredState?, in engine: ExecutionMachine) throws {
        guard let database = stored?.database else { return }
        try database.each("SELECT answer FROM message_answers") {
            engine.answers.restore(try StoredAnswer(stored: $0.bytes(0)))
        }
    }

    package static func start(in workflows: Workflows, _ router: Router) {
        let calls = MessageCalls(workflows: workflows)
        router.serve(calls.deliver)
        router.serve(calls.confirm)
        router.serve(calls.findPartners)
        workflows.add(WaitReconciler(workflows))
        workflows.add(ForgottenChildSearch(workflows))
        workflows.add(MessageCarrier(workflows, router))
        workflows.add(AnswerSweeper(workflows, router))
    }

    package func fill(_ batch: inout StateBatch, from engine: ExecutionMachine) {
        for key in engine.answers.takeChanged(isWhole: batch.replacesMachine) {
            let values: [StateValue] = [.int(key.namespace), .number(key.senderHash), .integer(key.id)]
            if let answer = engine.answers.all[key] {
                batch.execute(
                    "INSERT OR REPLACE INTO message_answers VALUES (?, ?, ?, ?)", values + [.bytes(answer.encoded())])
            } else {
                batch.execute("DELETE FROM message_answers WHERE namespace = ? AND sender = ? AND id = ?", values)
            }
        }
    }
}

extension Workflows {
    var messageSources: [any MessageSource] { engine.components.compactMap { $0 as? any MessageSource } }
}

extension Router {
    /// The first hashes of the namespace's shards as the map has them, in order. It always has 0.
    func firstHashes(of name: String) -> [UInt64] { Set(shards(of: name).map(\.range.first) + [0]).ordered() }
}
