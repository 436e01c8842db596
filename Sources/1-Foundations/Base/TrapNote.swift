import RaftoralLibC
import Synchronization

/// Last words: a text for standard error if the thread traps between `begin` and `end`. Optimized code traps without a word.
package final class TrapNote {
    /// An overflow or a broken invariant raises SIGILL on x86-64 and SIGTRAP on arm64. The Swift runtime's own checks abort.
    /// An endless recursion raises SIGSEGV.
    private static let signals = [SIGILL, SIGTRAP, SIGABRT, SIGSEGV, SIGBUS, SIGFPE]
    private static let signalStackByteCount = 256 << 10

    // Set once, before `hasWitness`. A signal handler cannot take a lock.
    nonisolated(unsafe) private static var witness: (@Sendable () -> Void)?
    private static let hasWitness = Atomic(false)

    private static let key: pthread_key_t = {
        var key = pthread_key_t()
        invariant(pthread_key_create(&key, nil) == 0, "the process has a free key for its threads")
        return key
    }()

    /// The actions that the process had before, such as the Swift runtime's backtrace. The first use installs the handler.
    private static let formerActions: [sigaction] = signals.map { number in
        var (action, former) = (sigaction(), sigaction())
        action.__sigaction_handler.sa_sigaction = { number, info, _ in TrapNote.handle(number, info) }
        action.sa_flags = SA_SIGINFO | SA_ONSTACK
        sigaction(number, &action, &former)
        return former
    }

    private let text: () -> String

    /// - Parameter text: runs in a signal handler, in the middle of the code that has trapped. It must not read what that changes.
    package init(_ text: @escaping () -> String) {
        self.text = text
        _ = (Self.key, Self.formerActions)
    }

    /// The caller keeps the note alive until `end`.
    package func begin() { pthread_setspecific(Self.key, Unmanaged.passUnretained(self).toOpaque()) }
    package func end() { pthread_setspecific(Self.key, nil) }

    /// Has `body` run in the signal handler of each thread that traps outside of any note. Call it once.
    package static func install(witness body: @escaping @Sendable () -> Void) {
        witness = body
        hasWitness.store(true, ordering: .releasing)
        _ = (key, formerActions)
    }

    /// Lets the handler run on this thread even after an overflow of its stack.
    package static func withSignalStack(_ body: () -> Void) {
        let memory = UnsafeMutableRawPointer.allocate(byteCount: signalStackByteCount, alignment: 16)
        var own = stack_t(ss_sp: memory, ss_flags: 0, ss_size: signalStackByteCount)
        var former = stack_t()
        sigaltstack(&own, &former)
        body()
        sigaltstack(&former, nil)
        memory.deallocate()
    }

    private static func handle(_ number: Int32, _ info: UnsafeMutablePointer<siginfo_t>?) {
        // sigaction(2), "The si_code field": a positive code comes from the kernel, and SI_TKILL from `abort`, but not from `kill`.
        let isFault = (info?.pointee.si_code ?? 0) > 0
        // Before the former actions return: with them, the trap of a second thread would end the process at once.
        if pthread_getspecific(key) == nil, isFault || info?.pointee.si_code == Int32(SI_TKILL) {
            alarm(5)
            if hasWitness.load(ordering: .acquiring) { witness?() }
            alarm(0)
        }
        for (signal, var former) in zip(signals, formerActions) { sigaction(signal, &former, nil) }
        if let note = pthread_getspecific(key) {
            // An abort inside the allocator would leave the text waiting for its lock forever.
            alarm(5)
            let bytes = Array(Unmanaged<TrapNote>.fromOpaque(note).takeUnretainedValue().text().utf8)
            _ = bytes.withUnsafeBytes { write(STDERR_FILENO, $0.baseAddress, $0.count) }
            alarm(0)
        }
        // A faulting instruction runs again after the return, so that the former action sees where it is.
        if number == SIGTRAP || !isFault { raise(number) }
    }
}
