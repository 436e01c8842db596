import RaftoralAuditor

/// The few workflow ids that some steps of a plan share: `a2`, `b2` and `c2` belong to cast 2.
///
/// Casts have only the cluster and the workers in common. So one fault meets several combinations of features, and no step of
/// another cast wakes a run that has stalled.
struct Cast: Hashable {
    /// Empty for the first cast.
    let suffix: String

    init(number: Int) { suffix = number > 1 ? "\(number)" : "" }
    init(of workflowID: String) { suffix = String(workflowID.drop(while: \.isLetter).prefix(while: \.isNumber)) }

    var workflowType: String { "ordered\(suffix)" }
    var namespace: String { "shop\(suffix)" }
    /// The ids of the schedule's workflows begin with it, and a hyphen.
    var scheduleID: String { Auditor.scheduledTag + suffix }
    /// Stands for the workflow that the schedule has started last.
    var scheduledID: String { "s\(suffix)" }
}
