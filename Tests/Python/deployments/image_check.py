"""The whole Dockerfile, in a clean clone of the last commit: `make release-check PARTS=image`.

Trees of debootstrap stand in for its two base images. That of the build stage gets this machine's toolchain as a mount.
"""

import subprocess

from deployments.podman import BUILD, BUILD_BASE, RUN_BASE, configure, import_base
from deployments.sandbox import HOME, shell
from support import run_options
from support.reference_data import REPOSITORY

BUILD_SECONDS_MAX = 2 * 3600


def build(flags, capfd):
    command = f"{BUILD} --layers --volume /opt/swift/usr:/opt/swift/usr:ro {flags} clone"
    with capfd.disabled():
        subprocess.run(command.split(), cwd=HOME, check=True, timeout=BUILD_SECONDS_MAX)


def test_the_image_builds_and_its_program_runs(capfd):
    configure()
    import_base(BUILD_BASE, run_options.value("debian-for-swift"), path="/opt/swift/usr/bin:/usr/sbin:/usr/bin:/sbin:/bin")
    import_base(RUN_BASE, run_options.value("debian"))
    shell(f"git config --global safe.directory '*'; git clone --quiet {REPOSITORY} clone")
    container = "podman run --rm --network none"
    build("--target build --tag raftoral-build", capfd)
    shell(f"{container} raftoral-build cat .build/dist/raftoral >raftoral; chmod +x raftoral")
    # This finds the layers of the first build.
    build("--tag raftoral", capfd)

    assert shell(f"{container} raftoral --version") == shell("./raftoral --version")
    shell("podman run --detach --name node --network none raftoral --address 127.0.0.1:5001 --bootstrap")
    workflow = """workflow start --type fibonacci --id first --input '{"n":30}' --wait --timeout 120"""
    shell("for _ in $(seq 120); do podman exec node raftoral variable put color green && exit; sleep 1; done; podman logs node; false")
    assert "832040" in shell(f"podman exec node raftoral {workflow}")
