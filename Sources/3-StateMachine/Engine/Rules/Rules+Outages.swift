// Level 10: an outage is no failure.
extension Rules {
    /// A step whose attempts are used up can pause. Before: it failed, whatever it or its namespace had chosen.
    package var pausesSteps: Bool { isLevel10 }
    /// A worker can return an attempt that it has not begun. Before: that used the attempt up.
    var takesAttemptsBack: Bool { isLevel10 }
}
