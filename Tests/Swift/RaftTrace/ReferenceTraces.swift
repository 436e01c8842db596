/// The recorded traces that are not part of this repository. `scripts/testing/reference-data.sh` looks in the same places, and tells
/// where they come from.
public enum ReferenceTraces {
    public static func folder(environment: [String: String], package: String) -> String {
        let folder =
            environment["RAFT_TESTDATA"] ?? (environment["RAFTORAL_TESTDATA"] ?? "../shared") + "/raft-testdata"
        return folder.hasPrefix("/") ? folder : package + "/" + folder
    }

    /// Without them tests fail instead of being skipped.
    public static func isRequired(_ environment: [String: String]) -> Bool {
        !(environment["RAFTORAL_TESTDATA_REQUIRED"] ?? "").isEmpty
    }
}
