import RaftoralArguments
import RaftoralClientCommands

struct CompletionCommand: ProgramCommand {
    static let info = CommandInfo(
        name: "completion", summary: "Print the completion script for a shell.",
        details: """
            The Debian package installs these scripts. Otherwise, add one line to the shell's startup file:
              source <(raftoral completion bash)    # ~/.bashrc
              source <(raftoral completion zsh)     # ~/.zshrc, after compinit
              raftoral completion fish | source     # ~/.config/fish/config.fish
            """)

    @Argument(help: "The shell.") var shell: Shell

    func run() { Console.out(shell.completionScript(for: RaftoralCommand.self)) }
}

extension Shell: Choice {}
