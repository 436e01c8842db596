import RaftoralCluster
import RaftoralReactor

/// Why a node does not start with its `NodeConfiguration.auditLog`.
struct AuditLogFailure: Error, CustomStringConvertible {
    let description: String
}

extension NodeConfiguration {
    func openAuditLog() throws(AuditLogFailure) -> LineFile? {
        guard let auditLog else { return nil }
        do throws(ReactorError) { return try LineFile(path: auditLog == "-" ? nil : auditLog) } catch {
            throw AuditLogFailure(
                description: "Cannot open the audit log '\(auditLog)': \(error.reason). "
                    + "Give --audit-log a file in a folder that the node may write to, or - for standard output.")
        }
    }
}
