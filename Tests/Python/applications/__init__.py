"""The applications of Examples/Applications, and the frameworks and databases that applications use."""
