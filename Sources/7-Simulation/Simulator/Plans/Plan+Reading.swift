extension Plan {
    /// What is wrong with the text of a plan.
    package struct Mistake: Error, CustomStringConvertible {
        package let description: String
    }

    /// Reads the text of `description`.
    package init(_ text: String, drills: (any DrillCatalog)? = nil) throws(Mistake) {
        self.init()
        self.drills = drills
        let lines = text.drop { $0 == "\u{FEFF}" }.split(whereSeparator: \.isNewline).map {
            $0.split(whereSeparator: \.isWhitespace).map(String.init)
        }
        .filter { !$0.isEmpty }
        guard let head = lines.first, head.count == 6, let nodes = Int(head[1]), let shards = Int(head[3]),
            let archive = Bool(head[5]), (1...5).contains(nodes), (1...8).contains(shards)
        else {
            throw Mistake(
                description: "begin it like 'nodes 3 shards 1 archive false', with up to 5 nodes and 8 shards")
        }
        (nodeCount, shardCount, hasArchive) = (nodes, shards, archive)
        for line in lines.dropFirst() {
            let quoted = line.joined(separator: " ").debugDescription
            guard line.count > 2, let number = UInt32(line[0]), let time = UInt32(line[1]) else {
                throw Mistake(description: "begin the line \(quoted) with a number, a time and an action")
            }
            var parameters = [.word(Action.all.map(\.name))] + (Action.named[line[2]]?.parameters ?? [])
            if line[2] == Action.drill.name {
                guard let drills else { throw Mistake(description: "the line \(quoted) needs a catalog of drills") }
                parameters.append(.word(drills.names))
            }
            if let problem = Self.problem(in: line[2...], parameters) {
                throw Mistake(description: "in the line \(quoted), \(problem)")
            }
            steps.append(Step(number: Int(number), milliseconds: UInt64(time), words: Array(line[2...])))
        }
    }

    /// The last arguments may be left out. Where the planner draws a number, any other will do.
    private static func problem(in words: ArraySlice<String>, _ parameters: [Parameter]) -> String? {
        for (place, parameter) in zip(words.indices, parameters) {
            switch parameter {
            case .id, .startedID, .childID, .earlierStep: continue
            case .word(let known):
                if known.contains(words[place]) || UInt32(words[place]) != nil && Int(known[0]) != nil { continue }
                return
                    "replace \(words[place].debugDescription) by one of: \(Set(known).sorted().joined(separator: ", "))"
            case .order:
                return words[place...].joined(separator: " ").split(separator: ",").lazy.compactMap { text -> String? in
                    let order = text.split(separator: " ").map(String.init)
                    let rest = Order.all.first { $0.verb == order.first }?.parameters ?? []
                    return problem(in: order[...], [.word(Order.all.map(\.verb))] + rest)
                }.first
            }
        }
        return words.dropFirst(parameters.count).first.map { "remove \($0.debugDescription)" }
    }
}
