import RaftoralBase
import RaftoralReactor

extension NodeConfiguration {
    /// Finds at the start what would otherwise fail with the first call to a URL.
    package func prepareOutsideCalls() throws(OutsideFailure) {
        try checkURLs()
        guard !allowedURLs.isEmpty else { return }
        try CurlClient.load()
        guard let urlCAFile else { return }
        do throws(DiskError) { try FileDisk().open(urlCAFile, .readOnly).close() } catch {
            throw OutsideFailure("--url-ca: \(error). Name a file of certificates in PEM.")
        }
    }
}
