import RaftoralBase
import RaftoralCUV
import RaftoralCUVShims
import RaftoralLibC
import Synchronization

/// One question to the resolver, which may take long to answer and cannot be interrupted: a question that nobody waits for
/// any more is left behind with its thread, and neither the loop's end nor the process's waits for them.
final class NameResolution: LoopResource {
    typealias Answer = Result<[SocketAddress], ReactorError>

    private let loop: EventLoop
    private let question: Question
    private var completion: ((Answer) -> Void)?

    /// Completes once, later; never when it was cancelled.
    init(
        loop: EventLoop, address: HostPort, on threads: WorkThreads? = nil, completion: @escaping (Answer) -> Void
    ) throws(ReactorError) {
        self.loop = loop
        self.completion = completion
        let question = Question(address)
        self.question = question
        guard loop.adopt(self) else {
            throw ReactorError(operation: "resolve", code: UV_ECANCELED.rawValue)
        }
        let item = WorkItem(loop: loop, body: { question.ask() }, completion: { [weak self] in self?.finish() })
        loop.perform(item, on: threads ?? loop.resolverThreads)
    }

    /// A thread is asking, so that cancelling would save nothing.
    var hasBegun: Bool { question.hasBegun.load(ordering: .relaxed) }

    func cancel() {
        completion = nil
        question.isWanted.store(false, ordering: .relaxed)
        loop.release(self)
    }

    func loopWillClose() { cancel() }

    private func finish() {
        loop.release(self)
        guard let completion, let answer = question.answer else { return }
        self.completion = nil
        completion(answer)
    }

    /// All that the thread knows of it.
    private final class Question: @unchecked Sendable {
        // Unchecked, because `answer` is written before the item ends and read after that.
        let address: HostPort
        let isWanted = Atomic(true)
        let hasBegun = Atomic(false)
        var answer: Answer?

        init(_ address: HostPort) { self.address = address }

        func ask() {
            guard isWanted.load(ordering: .relaxed) else { return }
            hasBegun.store(true, ordering: .relaxed)
            // A call that waits needs a loop, too, and the true one belongs to another thread.
            let own = UnsafeMutablePointer<uv_loop_t>.allocate(capacity: 1)
            own.initialize(to: uv_loop_t())
            defer { own.deallocate() }
            let status = uv_loop_init(own)
            guard status == 0 else {
                answer = .failure(ReactorError(operation: "resolve", code: status))
                return
            }
            answer = NameResolution.blocking(own, address, flags: 0)
            uv_loop_close(own)
        }
    }

    /// The address when the host is a literal, without asking anyone; nil when it is a name.
    static func literal(_ address: HostPort) -> SocketAddress? {
        var hints = hints(flags: AI_NUMERICHOST)
        var list: UnsafeMutablePointer<addrinfo>?
        guard !address.host.isEmpty, getaddrinfo(address.host, nil, &hints, &list) == 0 else { return nil }
        defer { freeaddrinfo(list) }
        return SocketAddress.all(in: list, port: address.port).first
    }

    /// Asks and waits: for the time before a loop serves anyone.
    static func blocking(_ loop: EventLoop, _ address: HostPort) -> Answer {
        blocking(loop.uvLoop, address, flags: AI_PASSIVE)
    }

    private static func blocking(_ loop: UnsafeMutablePointer<uv_loop_t>, _ address: HostPort, flags: Int32) -> Answer {
        var request = uv_getaddrinfo_t()
        var hints = hints(flags: flags)
        let status = uv_getaddrinfo(loop, &request, nil, address.host, nil, &hints)
        defer { uv_freeaddrinfo(request.addrinfo) }
        return answer(status, request.addrinfo, port: address.port)
    }

    private static func answer(
        _ status: Int32, _ list: UnsafeMutablePointer<addrinfo>?, port: UInt16
    ) -> Answer {
        guard status == 0 else { return .failure(ReactorError(operation: "resolve", code: status)) }
        return .success(SocketAddress.all(in: list, port: port))
    }

    private static func hints(flags: Int32) -> addrinfo {
        var hints = addrinfo()
        hints.ai_family = AF_UNSPEC
        hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        hints.ai_flags = flags
        return hints
    }
}
