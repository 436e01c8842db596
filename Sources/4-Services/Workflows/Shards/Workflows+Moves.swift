import RaftoralRouter

extension Workflows {
    /// Whether the router would take a call that begins now to the next group of its namespace.
    var callsFollowMoves: Bool { router?.isAmongGroups == true }
}
