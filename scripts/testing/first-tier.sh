# shellcheck shell=bash disable=SC2034
# The tests of `make test`, which a newcomer waits for on an unoptimized build. `make test-all` adds all others.

# All XCTest classes belong to it, except these slow ones and those of the simulator.
slow_classes=(CacheTests GeneratedWorkflowTests LogCrashTests MachineStreamTests MembershipPlanTests MessagesHostileBytesTests
    QueueOrderTests ReleasedLogTests)
first_simulator_classes=(ExerciseTests GroupBackupTests HandOverTests LaggingCatalogTests)

# Files of Tests/Python.
first_python_files=(
    # `make cluster` and `make failover`: three nodes, whose leader and whose worker are killed.
    tooling/test_cluster_script.py
    # Acknowledged writes survive kills of one node and of three.
    faults/test_kill_nine.py
    # The SDKs for Python and TypeScript.
    functions/test_run_cases.py
    # Swift workers.
    functions/test_swift_values.py
    # Temporal's SDK.
    manual/test_temporal_example.py
)

alternatives() { (IFS='|' && echo "(?:$*)\$"); }
# A regular expression for MODULE.CLASS.
first_classes="SimulatorTests\\.$(alternatives "${first_simulator_classes[@]}")|(?!SimulatorTests\\.)\\w+\\.(?!$(alternatives "${slow_classes[@]}"))"
