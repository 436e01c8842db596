"""The image, compose files, units and the chart under podman, systemd and a kubelet. `make release-check` runs them in a sandbox."""
