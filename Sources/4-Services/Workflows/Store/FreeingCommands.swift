import RaftoralEngineMessages

extension EngineMachine {
    /// A command that deletes or terminates, on a disk that has only its reserve left.
    private static let freeingCommandByteCountMax = 1 << 20

    package func mayUseReserve(_ payload: ArraySlice<UInt8>) -> Bool {
        guard payload.count <= Self.freeingCommandByteCountMax else { return false }
        switch ProposedCommand.Content(payload) {
        case .own(.variableDelete)?, .own(.settings)?: return true
        case .execution(.batchStep(let step), _, _, _)?:
            return step.commands.allSatisfy {
                (try? ExecutionCommand(stored: $0))?.traits.contains(.freesSpace) == true
            }
        // A run that has ended keeps its rows until its messages, callbacks and attempts are over.
        case .execution(.advance(let advance), _, _, _)? where engine.run(advance.run)?.isRunning == false: return true
        case .execution(.endNexusAttempt(let end), _, _, _)?: return engine.run(end.run)?.isRunning == false
        case .execution(let command, _, _, _)?: return command.traits.contains(.freesSpace)
        default: return false
        }
    }
}
