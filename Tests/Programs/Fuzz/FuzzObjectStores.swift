import RaftoralAccess
import RaftoralBase

@testable import RaftoralObjectStores

enum FuzzObjectStores {
    /// The fuzzer would not guess these documents, so its bytes take the place of the `*`.
    private static let frames = [
        "*", "<Error><Code>*</Code></Error>", "<Error><Region>*</Region></Error>",
        "<ListBucketResult><IsTruncated>false</IsTruncated><Contents><Key>*</Key></Contents></ListBucketResult>",
        "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>a</AccessKeyId>"
            + "<SecretAccessKey>b</SecretAccessKey><Expiration>*</Expiration>"
            + "</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>",
    ].map { Array($0.utf8).split(separator: UInt8(ascii: "*"), omittingEmptySubsequences: false) }

    /// Reads an answer of S3 or STS, whose frame and status the first byte chooses.
    static func readAnswer(_ bytes: UnsafeRawBufferPointer) {
        guard let first = bytes.first.map(Int.init) else { return }
        let body = Array(frames[first % frames.count].joined(separator: bytes.dropFirst()))
        let failure = AWSAnswer(OutsideResponse(status: 300 + first, body: body)).failure(region: "a", permission: "b")
        let message = failure.description.utf8
        precondition(
            message.count < 1_000 && message.allSatisfy { (0x20..<0x7F).contains($0) }, "a message is short text")
        _ = try? ListPage(body, prefix: "a", after: "a0")
        _ = WebIdentity.grant(in: body)
    }

    static func readProfiles(_ bytes: UnsafeRawBufferPointer) {
        for start in ["", "[default]\n"] {
            _ = try? ProfileFile(SavedText(decoding: Array(start.utf8) + bytes), path: "config")
        }
    }
}
