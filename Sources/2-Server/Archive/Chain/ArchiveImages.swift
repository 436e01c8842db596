import RaftoralBase
import RaftoralStorage

/// An image that the chain has reached.
package struct ChainedImage: Sendable {
    package var name: ImageName
    /// The name of the log object that covers the image's index. A replay continues in it.
    package var logName: LogIndex
}

/// The images of a chain. An image is the file of a state store in parts, and is complete once it has a manifest.
package struct ArchiveImages {
    private let chain: ArchiveChain

    package init(_ chain: ArchiveChain) { self.chain = chain }

    /// The complete images, oldest first. A sealed cluster can still upload images, so one counts only after `locate`.
    package func complete() async throws(ArchiveError) -> [ImageName] {
        try await chain.allNames(in: chain.names.imageFolder).compactMap { name in
            chain.names.image(in: name).flatMap { chain.names.manifest(of: $0) == name ? $0 : nil }
        }
    }

    /// The newest image that follows known damage. Earlier times may be lost.
    package func lastHealing() async throws(ArchiveError) -> ChainedImage? {
        let names = Set(try await chain.allNames(in: chain.names.imageFolder))
        return try await newest { names.contains(chain.names.healing(of: $0)) }
    }

    /// The result is nil unless a readable log object at or above the floor covers the image's index.
    package func locate(_ image: ImageName) async throws(ArchiveError) -> ChainedImage? {
        let floor = try await chain.floor()
        guard image.index >= floor else { return nil }
        guard let name = try await chain.lastName(from: floor, to: image.index),
            let header = try await unlessDamaged({ () throws(ArchiveError) in try await chain.header(name) }),
            try await chain.floor(above: name) == nil
        else { return nil }
        if header.last >= image.index { return ChainedImage(name: image, logName: name) }
        return chain.bugs.contains(.trustsAnyImage) ? ChainedImage(name: image, logName: image.index + 1) : nil
    }

    /// The newest image that counts, of those that `isWanted` accepts.
    package func newest(where isWanted: (ImageName) -> Bool = { _ in true }) async throws(ArchiveError) -> ChainedImage?
    {
        for image in try await complete().reversed() where isWanted(image) {
            if let chained = try await locate(image) { return chained }
        }
        return nil
    }

    package func manifest(of image: ImageName) async throws(ArchiveError) -> ObjectHeader {
        let name = chain.names.manifest(of: image)
        let header = try await read(name).header
        guard header.kind == .manifest, header.image == image else {
            throw .damaged(object: chain.codec.describe(name), reason: "its header does not match its name")
        }
        return header
    }

    /// Returns the manifest if it is readable and all parts are listed. It needs no key, and reads no part.
    func manifestIfWhole(_ image: ImageName) async throws(ArchiveError) -> ObjectHeader? {
        let manifest: ObjectHeader?
        do { manifest = try await chain.header(named: chain.names.manifest(of: image)) } catch {
            if case .store = error { throw error }
            return nil
        }
        guard let manifest else { return nil }
        let names = Set(try await chain.allNames(in: "\(chain.names.imageFolder)\(image)/"))
        return (0..<manifest.partCount).allSatisfy { names.contains(chain.names.part($0, of: image)) } ? manifest : nil
    }

    /// Hands the file to `take` part by part, with the offset, and then checks it against the manifest.
    /// - Parameter mayRetry: decides whether a part is requested again after a transient failure, and may wait first.
    package func download(
        _ image: ImageName, _ manifest: ObjectHeader, mayRetry: (ArchiveError) async -> Bool = { _ in false },
        take: (_ part: [UInt8], _ offset: UInt64) async throws(ArchiveError) -> Void
    ) async throws(ArchiveError) {
        var (number, offset, checksum): (UInt64, UInt64, UInt32) = (0, 0, 0)
        while number < manifest.partCount, offset < manifest.imageByteCount {
            let part: [UInt8]
            do { part = try await read(chain.names.part(number, of: image)).body } catch {
                guard error.isTransient, await mayRetry(error) else { throw error }
                continue
            }
            try await take(part, offset)
            checksum = await chain.work.run { [checksum] in StateFiles.checksumOf(part, continuing: checksum) }
            (number, offset) = (number + 1, offset + UInt64(part.count))
        }
        guard offset == manifest.imageByteCount, checksum == manifest.imageChecksum else {
            let object = chain.codec.describe(chain.names.manifest(of: image))
            throw .damaged(object: object, reason: "the parts of the image do not have its size and checksum")
        }
    }

    func read(_ name: String) async throws(ArchiveError) -> (header: ObjectHeader, body: [UInt8]) {
        guard let bytes = try await chain.get(name) else { throw .missing(object: chain.codec.describe(name)) }
        return try await chain.work.run { [codec = chain.codec] () throws(ArchiveError) in
            try codec.decode(bytes, named: name)
        }
    }
}
