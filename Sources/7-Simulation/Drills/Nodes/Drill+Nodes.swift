import RaftoralSimulator

extension Drill {
    static let ofNodes: [Drill] = [
        atConsole("nodeMembers", if: { !$0.hasGroups }) { try await NodeMemberDrill(console: $0).play() },
        atConsole("nodeGroups", if: { $0.hasGroups }) { try await NodeGroupDrill(console: $0).play() },
        atConsole("nodeCopies") { try await NodeCopyDrill(console: $0).play() },
        cluster("archiveWindow", if: { $0.hasArchive && !$0.hasGroups }) { ArchiveWindowDrill($0, $1)?.play() },
        client("coldRuns") { try await ColdRunDrill(client: $0).play() },
        client("movedRuns") { try await MovedRunDrill(client: $0).play() },
        client("importJournal") { try await ImportJournalDrill($0).play() },
    ]

    private static func atConsole(
        _ name: String, if fits: @escaping @Sendable (Plan) -> Bool = { _ in true },
        _ play: @escaping @Sendable (NodeConsole) async throws -> Void
    ) -> Drill {
        cluster(name, if: fits) { exam, client in
            exam.perform(by: client) { try await play(NodeConsole(client: client)) }
        }
    }
}
