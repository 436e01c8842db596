// For programs that import the simulator by the name of its target in release 0.1.0.
@_exported import RaftoralSimulator
