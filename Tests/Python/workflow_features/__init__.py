"""Activities, schedules, batch jobs, repairs, retention and worker versions."""
