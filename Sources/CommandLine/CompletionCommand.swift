import ArgumentParser
import RaftoralClientCommands

struct CompletionCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "completion", abstract: "Print the completion script for a shell.",
        discussion: """
            The Debian package installs these scripts. Otherwise, add one line to the shell's startup file:
              source <(raftoral completion bash)    # ~/.bashrc
              source <(raftoral completion zsh)     # ~/.zshrc, after compinit
              raftoral completion fish | source     # ~/.config/fish/config.fish
            """)

    enum Shell: String, Choice { case bash, zsh, fish }

    @Argument(help: "The shell.") var shell: Shell

    func run() {
        let kind: CompletionShell =
            switch shell {
            case .bash: .bash
            case .zsh: .zsh
            case .fish: .fish
            }
        Console.out(RaftoralCommand.completionScript(for: kind))
    }
}
