import RaftoralBase

// Bugs of spread namespaces. Each has to be caught by the rule that it names.
extension InjectedBug {
    static let ofShards: [InjectedBug] = [
        storyBug("the old group keeps its range", .keepsWholeRange, .halving, GroupChecker.outcomeRule),
        storyBug("runs of the other half change", .findsStrays, .halving, GroupChecker.freezeRule),
        storyBug("a repeated message acts again", .forgetsAnswers, .lostAnswers, MessageChecker.onceRule),
        storyBug("a halving forgets the answers", .dropsAnswersInSplit, .absentSender, MessageChecker.onceRule),
        storyBug(
            "the answers to a silent shard are deleted", .watermarkSkipsShards, .absentSender, MessageChecker.onceRule),
        storyBug("a remote message is delivered locally", .deliversRemoteLocally, .lostAnswers, Families.rule),
        storyBug("a child's end overtakes its start", .childEndOvertakesStart, .lostAnswers, Families.rule),
        storyBug("a closed parent misses a child", .missesLateChildren, .lateAnswers, Families.orphanRule),
        storyBug("a message does not raise the time", .skipsTimeOfRequests, .lateAnswers, GroupChecker.cutRule),
        storyBug("an answer does not raise the time", .skipsTimeOfAnswers, .lateAnswers, GroupChecker.cutRule),
        storyBug("a notice never expires", .keepsNotices, .lostNotice, ShardStory.noticeRule),
        shardBug("each shard takes a whole limit", .limitsEachShard, LimitChecker.rule) {
            $0.playAcrossShards(.limits)
        },
        shardBug("each shard takes a whole quota", .limitsEachShard, LimitChecker.rule) {
            $0.playAcrossShards(.quotas)
        },
        shardBug("drainage counts only the home", .drainsAtHome, ExerciseKind.drainage.rule.description) {
            $0.playAcrossShards(.drainage)
        },
    ]

    private static func storyBug(_ name: String, _ mistake: InjectedBugs.Kind, _ story: ShardStory, _ rule: String)
        -> InjectedBug
    {
        shardBug(name, mistake, rule) { $0.play(story) }
    }

    private static func shardBug(
        _ name: String, _ mistake: InjectedBugs.Kind, _ rule: String,
        _ play: @escaping @Sendable (inout SimulationOptions) -> Void
    ) -> InjectedBug {
        var bug = bug("shards: \(name)", seeds: 40, seconds: 6, [:]) {
            play(&$0)
            $0.bugs = [mistake]
        }
        bug.rule = rule
        return bug
    }
}
