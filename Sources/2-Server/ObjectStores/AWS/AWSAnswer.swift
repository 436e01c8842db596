import RaftoralBase

/// A response of S3 or STS, and what its error means for the operator.
struct AWSAnswer: Sendable {
    private static let credentialCodes: Set = [
        "ExpiredToken", "InvalidAccessKeyId", "InvalidToken", "SignatureDoesNotMatch", "TokenRefreshRequired",
    ]
    /// These come with the status 400, but may pass.
    private static let passingCodes: Set = [
        "BadDigest", "IDPCommunicationError", "IncompleteBody", "KMS.ThrottlingException", "RequestTimeout",
        "Throttling",
        "ThrottlingException", "XAmzContentSHA256Mismatch",
    ]

    let status: Int
    let body: [UInt8]
    let isCut: Bool
    let hasETag: Bool
    /// Empty unless the body is an error of AWS.
    let code: String
    private let message: String
    private let bucketRegion: String?

    init(_ response: OutsideResponse) {
        (status, body, isCut) = (response.status, response.body, response.isCut)
        hasETag = response.fields.contains { $0.name == "etag" }
        // "Error Responses" of the S3 API: an error may follow the status 200.
        let mayBeError =
            status >= 300
            || body.drop { $0 <= 0x20 }.first == UInt8(ascii: "<") && body.prefix(200).contains("<Error".utf8)
        let error = mayBeError && body.count <= AWSClient.storeAnswerByteCountMax ? XMLAnswer(body) : nil
        func field(_ name: String) -> String? { error?["/Error/" + name] ?? error?["/ErrorResponse/Error/" + name] }
        (code, message) = (field("Code") ?? "", field("Message") ?? "")
        bucketRegion = response.fields.first { $0.name == "x-amz-bucket-region" }?.value ?? field("Region")
    }

    /// Any other 404 may come from a missing bucket or from a proxy, and must not pass for the end of the log.
    var isMissingObject: Bool { status == 404 && code == "NoSuchKey" }

    var isSuccess: Bool { status == 200 && code.isEmpty }

    var blamesCredentials: Bool { Self.credentialCodes.contains(code) }

    /// A 409 tells of a concurrent operation, which may still fail, so the name need not be taken. See `If-None-Match` of PutObject.
    var kind: ObjectStoreError.Kind {
        (status >= 500 && status != 501) || [200, 408, 409, 429].contains(status) || Self.passingCodes.contains(code)
            ? .unavailable : .refused
    }

    var summary: String { "status \(status)" + (code.isEmpty ? "" : ", " + "\(code): \(message)".quoted) }

    /// - Parameter permission: the actions of IAM that the request needs.
    func failure(region: String, permission: String) -> ObjectStoreError {
        ObjectStoreError(kind, "\(summary). \(advice(region: region, permission: permission))")
    }

    private func advice(region: String, permission: String) -> String {
        if kind == .unavailable { return "If this lasts, check the store" }
        if let bucketRegion, !bucketRegion.isEmpty, bucketRegion != region, status <= 400 {
            return "The bucket is in the region \(bucketRegion.quoted), not \(region): set AWS_REGION"
        }
        return switch (status, code) {
        case (_, "RequestTimeTooSkewed"): "The clocks of this machine and the store differ too much: synchronize them"
        case (_, "NoSuchBucket"): "Create the bucket, or correct its name"
        case (_, "InvalidObjectState"):
            "Restore the object, and keep the archive in a storage class that is read at once"
        case (_, "ExpiredToken"):
            "Renew the session token. A running process takes a new one only from the credentials file"
        case _ where blamesCredentials: "Check the access key, its secret and the session token"
        case (300..<400, _): "Redirects are not followed: set AWS_REGION or AWS_ENDPOINT_URL to where the bucket is"
        case (401, _), (403, _): "The credentials need the permission \(permission)"
        case (501, _): "The store must support If-None-Match and ListObjectsV2: upgrade it, or use another one"
        default: "Check that AWS_ENDPOINT_URL and AWS_REGION are those of the store's S3 API"
        }
    }
}
