import RaftoralAccess
import RaftoralArguments
import RaftoralBase
import RaftoralReactor

extension SettingsFile {
    static func text(of path: String, namedBy source: String) throws(SettingsFailure) -> String {
        do {
            let bytes = try FileDisk().contents(of: path, byteCountMax: SecurityFiles.fileByteCountMax)
            return try SavedText(decoding: bytes).text
        } catch let error as SavedText.Malformed {
            throw SettingsFailure("\(path): \(error).")
        } catch {
            throw SettingsFailure("\(source): \(error).")
        }
    }
}
