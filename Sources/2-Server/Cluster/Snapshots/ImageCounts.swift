import RaftoralTelemetry

/// Images of state stores, made for followers that are too far behind, and fetched as one of them.
final class ImageCounts {
    var made: UInt64 = 0
    var sentBytes: UInt64 = 0
    var fetchedBytes: UInt64 = 0
    var installed: UInt64 = 0
    var failed: UInt64 = 0
    var refused: UInt64 = 0
    var catchUpBytes: UInt64 = 0

    func collect(into exposition: inout Exposition) {
        exposition.counter(
            "raftoral_images_made_total", "Images of a state store that were made for other nodes.", made)
        exposition.counter("raftoral_image_sent_bytes_total", "Bytes of images that other nodes have read.", sentBytes)
        exposition.counter(
            "raftoral_image_fetched_bytes_total", "Bytes of images that were fetched from other nodes.", fetchedBytes)
        exposition.counter(
            "raftoral_images_installed_total", "Images of other nodes that took the place of a state here.", installed)
        exposition.counter(
            "raftoral_images_failed_total", "Images that could not be made, or not be used when they had come.", failed)
        exposition.counter(
            "raftoral_images_refused_total",
            "Images that were not fetched, because they are larger than `imageByteCountMax` or not named.", refused)
        exposition.counter(
            "raftoral_catch_up_sent_bytes_total",
            "Data of older entries that were read from the log on disk for other nodes.", catchUpBytes)
    }
}
