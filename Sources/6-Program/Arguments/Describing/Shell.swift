/// The shells that have completions. Each script follows the typed words to a command, and then offers what that takes.
package enum Shell: String, CaseIterable {
    case bash, zsh, fish

    package func completionScript(for root: any NamedCommand.Type) -> String {
        let script = CompletionScript(program: root.info.name, commands: CommandSyntax([root]).tree)
        return switch self {
        case .bash: script.bash
        case .zsh: script.zsh
        case .fish: script.fish
        }
    }
}

private struct CompletionScript {
    let program: String
    let commands: [CommandSyntax]

    /// Branches of a `case`, which lead from a command and the next word to a subcommand.
    private var steps: String {
        commands.dropFirst().lines { "        \($0.quotedTitles.joined(separator: " | "))) at='\($0.title)' ;;" }
    }

    /// Bash makes three words of `--flag=value` ("COMP_WORDBREAKS" in its manual).
    var bash: String {
        """
        _\(program)() {
            local at=\(program) word current=${COMP_WORDS[COMP_CWORD]} flag=${COMP_WORDS[COMP_CWORD - 1]} flags offer
            [[ $flag != = ]] || flag=${COMP_WORDS[COMP_CWORD - 2]}
            [[ $current != = ]] || current=
            for word in "${COMP_WORDS[@]:1:COMP_CWORD - 1}"; do
                case "$at $word" in
        \(steps)
                *) break ;;
                esac
            done
            case $at in
        \(commands.lines(bashBranch))
            esac
            [[ $current != -* ]] || offer=(-W "$flags")
            [[ ${offer[0]} == -W ]] || compopt -o filenames 2>/dev/null
            mapfile -t COMPREPLY < <(compgen "${offer[@]}" -- "$current")
        }
        complete -F _\(program) \(program)
        """
    }

    private func bashBranch(_ command: CommandSyntax) -> String {
        let values = command.offeredFlags.filter(\.takesValue).lines { flag in
            let offer =
                switch flag.completion {
                case .file: "-f"
                case .directory: "-d"
                case .list(let values): "-W '\(values.joined(separator: " "))'"
                case nil: "-W ''"
                }
            return "        \(flag.spellings.joined(separator: " | "))) offer=(\(offer)) ;;"
        }
        return """
                '\(command.title)')
                    flags='\(command.offeredFlags.flatMap(\.allSpellings).joined(separator: " "))'
                    case $flag in
            \(values)
                    *) offer=(-W '\(command.offeredWords.map(\.word).joined(separator: " "))') ;;
                    esac ;;
            """
    }

    /// The last line lets the script work both from `$fpath` and with `source`.
    var zsh: String {
        """
        #compdef \(program)
        _\(program)() {
            local at=\(program)
            local -a flags offered
            while ((CURRENT > 2)); do
                case "$at $words[2]" in
        \(steps)
                *) break ;;
                esac
                shift words
                ((CURRENT--))
            done
            case $at in
        \(commands.lines(zshBranch))
            esac
            _arguments -S : $flags '*: :{_describe argument offered}'
        }
        if [[ $funcstack[1] == _\(program) ]]; then _\(program) "$@"; else compdef _\(program) \(program); fi
        """
    }

    /// The forms are those of `_arguments` and `_describe` in zshcompsys(1).
    private func zshBranch(_ command: CommandSyntax) -> String {
        let flags = command.offeredFlags.flatMap { flag in
            let action =
                switch flag.completion {
                case .file: "_files"
                case .directory: "_files -/"
                case .list(let values): "(\(values.joined(separator: " ")))"
                case nil: " "
                }
            let text = "[\(flag.help.text.escaping("\\[]:"))]"
            let value = flag.takesValue ? "=\(text):\(flag.valueName.escaping(":")):\(action)" : text
            return flag.allSpellings.map { (flag.isRepeating ? "*" : "") + $0 + value }
        }
        func array(_ items: [String]) -> String {
            "(" + items.map { "\n            \"\($0.escaping("\\\"$`"))\"" }.joined() + ")"
        }
        let words = command.offeredWords.map { $0.text.isEmpty ? $0.word : "\($0.word):\($0.text)" }
        return "    '\(command.title)')\n        flags=\(array(flags))\n        offered=\(array(words)) ;;"
    }

    var fish: String {
        let steps = commands.dropFirst().lines {
            "            case \($0.quotedTitles.joined(separator: " ")); set at '\($0.title)'"
        }
        return """
            function __\(program)_is_at
                set -l at \(program)
                for word in (commandline -opc)[2..-1]
                    switch "$at $word"
            \(steps)
                        case '*'; break
                    end
                end
                test "$at" = "$argv"
            end
            complete -c \(program) -f
            \(commands.flatMap(fishRules).joined(separator: "\n"))
            """
    }

    private func fishRules(_ command: CommandSyntax) -> [String] {
        func rule(_ offer: String, _ text: String) -> String {
            "complete -c \(program) -n '__\(program)_is_at \(command.title)' \(offer) -d '\(text.escaping("\\'"))'"
        }
        let flags = command.offeredFlags.map { flag in
            let names = flag.allSpellings.map { $0.hasPrefix("--") ? "-l \($0.dropFirst(2))" : "-s \($0.dropFirst())" }
            let value =
                switch flag.completion {
                case .file: " -rF"
                case .directory: " -xa '(__fish_complete_directories)'"
                case .list(let values): " -xa '\(values.joined(separator: " "))'"
                case nil: flag.takesValue ? " -x" : ""
                }
            return rule(names.joined(separator: " ") + value, flag.help.text)
        }
        return flags + command.offeredWords.map { rule("-a \($0.word)", $0.text) }
    }
}

extension CommandSyntax {
    /// The title with each name of the command.
    fileprivate var quotedTitles: [String] { info.names.map { "'\(title.dropLast(info.name.count))\($0)'" } }

    fileprivate var offeredFlags: [Parameter] {
        ((defaultSubcommand?.parameters ?? []) + listedParameters).filter { !$0.isPositional && !$0.help.isHidden }
    }

    fileprivate var offeredWords: [(word: String, text: String)] {
        (isHelp ? root : self).subcommands.map { ($0.info.name, $0.info.summary) }
            + parameters.filter(\.isPositional).flatMap(\.choices).map { ($0, "") }
    }
}

extension Sequence {
    fileprivate func lines(_ line: (Element) -> String) -> String { map(line).joined(separator: "\n") }
}

extension String {
    /// One line, with a backslash before each of these letters.
    fileprivate func escaping(_ letters: String) -> String {
        map { $0.isNewline ? " " : letters.contains($0) ? "\\\($0)" : String($0) }.joined()
    }
}
