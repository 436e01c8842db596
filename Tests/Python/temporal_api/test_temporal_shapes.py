"""Answers and errors have the shape that Temporal's server gives them. Both servers run, and get the same calls.

The scenes are in temporal_*scenes.py. A submessage that is missing belongs into `always_sent` of proto/temporal/swift.toml.
"""

import fnmatch
import importlib
import pathlib
import re
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest

from support.nodes import Processes
from support.temporal_player import Player, Refusal
from support.temporal_program import development_server
from temporal_api.temporal_differences import differences
from temporal_api.temporal_scenes import SCENES

# Adds its scenes.
importlib.import_module("temporal_api.temporal_feature_scenes")
importlib.import_module("temporal_api.temporal_nexus_scenes")
importlib.import_module("temporal_api.temporal_operation_scenes")

# Temporal's server has these features turned off by default.
SETTINGS = ["activity.startDelayEnabled", "history.enableStandaloneActivityOperatorCommands", "frontend.WorkflowPauseEnabled"]
SETTINGS += ["history.enableChasm", "history.enableTransitionHistory", "nexusoperation.enableStandalone"]
FEATURES = [f"--dynamic-config-value={name}=true" for name in SETTINGS]

# The differences that are accepted, by reason: patterns for their subjects.
EXCEPTIONS = {
    "announces a feature that we do not have": [
        "Capabilities.build_id_based_versioning", "Capabilities.server_scaled_deployments",
        "Limits.workflow_task_completion_size_limit_error",
        "GetClusterInfoResponse.supported_clients/Nexus-go-sdk",
    ],
    "depends on whether the poll or its task came first": ["*.poller_scaling_decision", "PollerScalingDecision.*"],
    "describes the storage or the replication of Temporal's server": [
        "HistoryEvent.task_id", "WorkflowExecutionInfo.state_transition_count", "*failover_version*",
        "ClusterMetadata.http_address",
        "NamespaceConfig.custom_search_attribute_aliases/*", "TaskIdBlock.*", "TaskQueueStatus.*_level",
    ],
    "describes how Temporal's server stores an activity without a workflow, or the SDK of its worker": [
        "ActivityExecution*Info.state_*", "ActivityExecutionInfo.sdk_*", "SearchAttributes.indexed_fields/TemporalNamespaceDivision",
    ],
    "is left over from the HTTP request by which Temporal's server calls itself": [
        "Request.header/nexus-*", "Request.header/user-agent", "Request.header/content-length",
    ],
    "describes how Temporal's server stores a Nexus operation without a workflow": ["NexusOperationExecution*Info.state_size_bytes"],
    "is a search attribute that we do not set": [
        "ListSearchAttributesResponse.system_attributes/*", "GetSearchAttributesResponse.keys/*",
        "SearchAttributes.indexed_fields/BinaryChecksums",
    ],
    "is an estimate, which depends on the moment": [
        "*.backlog_count_hint", "TaskQueueStats.approximate_backlog_count", "TaskQueueStats.tasks_*_rate",
    ],
    "no SDK reads it, and a neighboring event tells the same": [
        "TimerCanceledEventAttributes.identity", "ActivityTaskStartedEventAttributes.identity",
        "WorkflowExecutionSignaledEventAttributes.request_id", "WorkflowExecutionExtendedInfo.last_reset_time",
    ],
    "is deprecated, and the reset points have the build id": [
        "ResetPointInfo.binary_checksum", "WorkflowTaskStartedEventAttributes.worker_version",
    ],
    "has no status, and is sent for a ramping version that has had no poll": ["WorkerDeploymentVersionSummary.drainage_info"],
    "can stay IN_PROGRESS for good on Temporal's server (its issue 11842); test_worker_deployments.py checks ours": [
        "WorkerDeploymentInfo.routing_config_update_state",
    ],
    "runs are kept without a limit of time": ["ResetPointInfo.expire_time"],
    "the description of the run has these reset points": ["WorkflowExecutionStartedEventAttributes.prev_auto_reset_points"],
    "we serve the wait stage ADMITTED": ["UpdateWorkflowExecution: PERMISSION_DENIED"],
}  # fmt: skip
# A further attempt of a workflow task times out without an event.
LOST_TASK = re.compile(r"instead of \['workflow_task_timed_out'|PollWorkflowTaskQueueResponse\.attempt is")
# On a busy machine Temporal's server at times never finishes a change of routing.
# Then a new server plays the scene again, alone. Our own play is never repeated.
REFERENCE_RACE = re.compile("does not answer as expected")
REPLAY_COUNT = 2


def is_excepted(subject):
    return any(fnmatch.fnmatchcase(subject, pattern) for patterns in EXCEPTIONS.values() for pattern in patterns)


def play(channel, name):
    player = Player(channel, name)
    SCENES[name](player)
    return player.steps


def reference_channel(processes):
    attributes = ["--search-attribute", "KeyA=Keyword", "--search-attribute", "NumA=Int"]
    return grpc.insecure_channel(development_server(processes, *attributes, *FEATURES))


@pytest.fixture(scope="module")
def plays(program, tmp_path_factory):
    """For each scene, futures of its steps on Temporal's server and on ours. The scenes run at once, so that their waits overlap."""
    processes = Processes(program, tmp_path_factory.mktemp("shapes"))
    with ThreadPoolExecutor(24) as executor:
        try:
            node = processes.node("--bootstrap")
            types = {"KeyA": "INDEXED_VALUE_TYPE_KEYWORD", "NumA": "INDEXED_VALUE_TYPE_INT"}
            Player(node.wait_until_running().channel, "setup").call("AddSearchAttributes", search_attributes=types)
            with reference_channel(processes) as theirs:
                yield {name: [executor.submit(play, channel, name) for channel in (theirs, node.channel)] for name in SCENES}
        finally:
            processes.end_all()


def problems(their_play, ours):
    try:
        theirs = their_play()
    except AssertionError as error:
        return [f"Temporal's server: {error}"]
    return [
        f"call {number}, {their.method}: {subject} {description}"
        for number, (their, our) in enumerate(zip(theirs, ours, strict=True))
        for subject, description in differences(their, our)
        if not is_excepted(subject)
    ]


@pytest.mark.long
@pytest.mark.parametrize("scene", SCENES)
def test_a_client_misses_nothing_that_temporal_sends(plays, processes, scene):
    def replay():
        with reference_channel(processes) as channel:
            return play(channel, scene)

    ours = plays[scene][1].result()
    found = problems(plays[scene][0].result, ours)
    for _ in range(REPLAY_COUNT):
        # A busy reference server can lose a task with its poll, which shifts all later events. Its next play has to match wholly.
        has_lost_task = any(map(LOST_TASK.search, found))
        if has_lost_task or (found and all(map(REFERENCE_RACE.search, found))):
            found = problems(replay, ours)
    assert not found, "\n".join(found)


def test_every_served_call_succeeds_in_some_scene(plays):
    files = (pathlib.Path(__file__).resolve().parents[3] / "proto/temporal").glob("*.proto")
    served = {name for file in files for name in re.findall(r"^\s*rpc (\w+)", file.read_text(), re.MULTILINE)}
    made = {step.method for _, ours in plays.values() for step in ours.result() if not isinstance(step.outcome, Refusal)}
    assert served == made
