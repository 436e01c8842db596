import RaftoralBase

/// A token of an identity provider, such as Kubernetes, which STS exchanges for temporary credentials.
struct WebIdentity: Sendable {
    typealias Grant = (credentials: AWSCredentials, expirationSeconds: Int64)

    let endpoint: OutsideURL
    let role: String
    let session: String
    let token: String

    /// AssumeRoleWithWebIdentity needs no signature. The token travels in the body, which servers do not log.
    func exchange(by client: AWSClient) async throws(ObjectStoreError) -> Grant {
        let form = AWSSignature.query([
            "Action": "AssumeRoleWithWebIdentity", "Version": "2011-06-15", "RoleArn": role, "RoleSessionName": session,
            "WebIdentityToken": token,
        ])
        let answer = try await client.send(
            .post, endpoint, fields: [("content-type", "application/x-www-form-urlencoded")], body: Array(form.utf8))
        guard answer.status == 200, let grant = Self.grant(in: answer.body) else {
            throw ObjectStoreError(
                answer.isSuccess ? .refused : answer.kind,
                "STS at \(endpoint.origin) gave no credentials for \(role.quoted): \(answer.summary). "
                    + "Check the web identity token and the trust policy of the role")
        }
        return grant
    }

    static func grant(in body: [UInt8]) -> Grant? {
        let path = "/AssumeRoleWithWebIdentityResponse/AssumeRoleWithWebIdentityResult/Credentials/"
        guard let xml = XMLAnswer(body), let id = xml[path + "AccessKeyId"], let secret = xml[path + "SecretAccessKey"],
            let credentials = AWSCredentials(id: id, secret: secret, token: xml[path + "SessionToken"]),
            let expiration = xml[path + "Expiration"], let time = CivilDate.time(ArraySlice(expiration.utf8))
        else { return nil }
        return (credentials, time.seconds)
    }
}
