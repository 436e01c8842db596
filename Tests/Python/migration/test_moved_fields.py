"""Each field of a run's state moves to another cluster, or has a reason to stay. A new field fails this until it has its line.
Tests/Swift/FeaturesTests/ImportedStateTests.swift compares the values."""

import re

import pytest

from support.reference_data import REPOSITORY

DERIVED, EXPORTED = "the history or the description has it", "UnrecordedState or TransferredObject has it"
LOCAL, REFUSED = "it names or counts something of this cluster", "a run that has it cannot move"
FATES = {
    "ExecutionState": {
        DERIVED: """run_id request status started_milliseconds closed_milliseconds previous_started_event_id workflow_task activities
            timers buffered_events cancel_requested first_task_milliseconds expires_milliseconds first_run_id chain_expires_milliseconds
            attempt parent root children outbox updates last_completion_result execution_milliseconds event_count history_byte_count
            attached_requests abandoned_activities reset_points reset_run_id has_corrected_chain external_payload_count
            external_payload_byte_count versioning pauses sdk_format wait_marker_event_id transition_count build_place
            passed_timeout has_only_waited""",
        EXPORTED: """signal_request_ids signal_milliseconds inherited_signal_count earlier_updates reset_request_id origins dismissal
            is_cancelled_after_end holds_repaired_activities awaits_family_milliseconds failed_activities_event_id object_call made_calls
            object chosen_ids abandoned_steps unread_signals""",
        LOCAL: """closed_index sticky reset_run queried_index namespace group_id deleted limits slot lent_index borrowed_index
            lingering_attempts transfer taken_deliveries is_of_restored""",
        REFUSED: "function swift_pauses open_swift_steps operations callbacks remote_outbox turns activity operation joiners",
        "a backoff or a diagnosis begins anew": """next_attempt spoilt_task_count outbox_milliseconds outbox_wait_milliseconds trouble
            is_taken_by_sdk failure_verdict""",
        "the retry is refused, because its token or its pause is over": "decided_step answer_fingerprints",
        "a repair needs consent without it": "failed_activities late_operations",
    },
    "PendingActivity": {
        DERIVED: """scheduled_event_id attributes attempt attempt_milliseconds queued started_milliseconds identity
            heartbeat_details heartbeat_milliseconds last_failure cancel_requested_event_id ended_milliseconds option_byte_count
            version former_attempt_count waits_on_timeout""",
        EXPORTED: "scheduled_milliseconds pause is_held has_changed_options is_in_doubt reset clears_heartbeat",
        LOCAL: "started_index request_id token_check slot overdue_index lease_end_milliseconds timeout_end_milliseconds",
        REFUSED: "restored_milliseconds",
        "a backoff or a diagnosis begins anew": "return_count return_message deferral_count worker_wait",
        "an operator's command does not follow a move": "control_fingerprints",
    },
    "WorkflowUpdate": {
        DERIVED: "update_id request accepted_event_id completed_event_id admitted_event_id nexus_context",
        EXPORTED: "asked_milliseconds",
        LOCAL: "admitted_index",
        REFUSED: "attached_requests",
        "the hold puts the update into the history": "suspect failed_task_count",
    },
}


@pytest.mark.parametrize("message", FATES)
def test_each_field_of_a_run_has_its_fate_in_a_move(message):
    contract = (REPOSITORY / "proto/temporal/engine.proto").read_text()
    body = contract.split(f"\nmessage {message} {{\n")[1].split("\n}")[0]
    assert sorted(re.findall(r"^[ \w.]+ (\w+) = \d+;", body, re.MULTILINE)) == sorted(" ".join(FATES[message].values()).split())
