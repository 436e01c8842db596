"""Creates and reads the schedules of an import, on either side."""


def create_schedule(player, seconds=86400 * 365, overlap="SKIP", window=None, **state):
    schedule = {
        "spec": {"interval": [{"interval": {"seconds": seconds}}]},
        "action": {"start_workflow": player.start_request(workflow_type={"name": player.name})},
        "policies": {"overlap_policy": f"SCHEDULE_OVERLAP_POLICY_{overlap}", "catchup_window": window},
        "state": state,
    }
    player.call("CreateSchedule", schedule_id=player.name, schedule=schedule)
    player.until(lambda page: player.name in [entry.schedule_id for entry in page.schedules], "ListSchedules")


def schedule(player, condition=lambda _: True):
    return player.until(condition, "DescribeSchedule", schedule_id=player.name)
