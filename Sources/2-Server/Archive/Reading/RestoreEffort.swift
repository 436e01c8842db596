import RaftoralBase

/// What an extract of the newest state has to read and to replay.
package struct RestoreEffort {
    /// `raftoral archive list` reads the log for so long to measure its speed.
    private static let logSampleTime = Nanoseconds.seconds(1)

    package let imageByteCount: UInt64
    package let entryCount: UInt64
    /// How long reading both takes at the speed of a sample. Nil: an object of the sample cannot be read.
    package private(set) var readSeconds: Int64?

    /// The result is nil if the chain has no image of its own.
    package init?(_ chain: ArchiveChain, _ survey: ArchiveSurvey, clock: any Clock, executor: any LoopExecutor)
        async throws(ArchiveError)
    {
        let images = ArchiveImages(chain)
        guard let image = survey.images.last, let chained = try await images.locate(image) else { return nil }
        let manifest = try await images.manifest(of: image)
        (imageByteCount, entryCount) = (manifest.imageByteCount, survey.end.last - image.index)
        let beginning = clock.now
        guard let part = try? await images.read(chain.names.part(0, of: image)).body else { return }
        let imageTime = Double(clock.now - beginning) * Double(imageByteCount) / Double(max(1, part.count))
        let stream = LogStream(chain, from: chained.logName, executor: executor)
        defer { stream.close() }
        guard let logTime = await Self.time(of: stream, from: image, to: survey.end, clock) else { return }
        readSeconds = Int64(exactly: ((imageTime + logTime) / 1e9).rounded(.up))
    }

    /// Returns nanoseconds. A long log costs a request for each second, so the sample counts by the time that it spans.
    private static func time(of stream: LogStream, from image: ImageName, to end: ObjectHeader, _ clock: any Clock)
        async -> Double?
    {
        let beginning = clock.now
        while case .object(let object)? = try? await stream.next() {
            let (elapsed, span) = (clock.now - beginning, object.header.lastMilliseconds - image.milliseconds)
            if object.header.last >= end.last { return Double(elapsed) }
            guard elapsed >= logSampleTime, span > 0 else { continue }
            return Double(elapsed) * Double(end.lastMilliseconds - image.milliseconds) / Double(span)
        }
        return nil
    }
}
