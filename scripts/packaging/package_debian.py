"""The Debian package: the program, the files of deploy/, completions, the manual, and the page of package_manual.py."""

import gzip
import hashlib
import os
import re
import shutil
import subprocess
import tempfile
import textwrap
from email.utils import formatdate
from pathlib import Path

from package_manual import manual_page
from package_program import DESCRIPTION, ROOT, SUMMARY, Program, output

DOC = "usr/share/doc/raftoral"
CONFIGURATION = "etc/raftoral/raftoral.conf"
COPIES = {
    CONFIGURATION: "deploy/raftoral.conf",
    "lib/systemd/system/raftoral.service": "deploy/raftoral.service",
    "lib/systemd/system/raftoral-backup.service": "deploy/raftoral-backup.service",
    "lib/systemd/system/raftoral-backup.timer": "deploy/raftoral-backup.timer",
    "lib/systemd/system/raftoral-verify.service": "deploy/raftoral-verify.service",
    "lib/systemd/system/raftoral-verify.timer": "deploy/raftoral-verify.timer",
    "usr/libexec/raftoral/verify": "deploy/verify.sh",
    "usr/libexec/raftoral/backup": "deploy/backup.sh",
    "usr/share/lintian/overrides/raftoral": "deploy/debian/lintian-overrides",
    f"{DOC}/examples/hello.py": "Examples/Python/hello.py",
    f"{DOC}/examples/haproxy.cfg": "deploy/haproxy.cfg",
    "DEBIAN/postinst": "deploy/debian/postinst.sh",
    "DEBIAN/prerm": "deploy/debian/prerm.sh",
    "DEBIAN/postrm": "deploy/debian/postrm.sh",
}
COPYRIGHT = """\
Copyright (C) {year} The Raftoral authors

Raftoral is licensed under the Apache License, Version 2.0:
/usr/share/common-licenses/Apache-2.0

The program contains the following. third-party-licenses.gz in this folder
has their copyright notices and licenses.

{parts}
"""


def maintainer() -> str:
    if "DEBEMAIL" in os.environ:
        return f"{os.environ.get('DEBFULLNAME', 'Raftoral')} <{os.environ['DEBEMAIL']}>"
    return output("git", "log", "-1", "--format=%an <%ae>").strip()


def with_installed_links(page: Path, places: dict[Path, str]) -> str:
    """The text of a page whose links lead to installed files. A link to any other file of the repository becomes its path."""

    def installed(link: re.Match[str]) -> str:
        target = (page.parent / link[2]).resolve()
        if target.is_relative_to(ROOT / "docs") or not target.exists():
            return link[0]
        if target in places:
            return f"[{link[1]}]({os.path.relpath(places[target], Path(places[page]).parent)}{link[3]})"
        path = str(target.relative_to(ROOT))
        return link[1] if link[1].strip("`") == path else f"{link[1]} (`{path}` in the source)"

    return re.sub(r"\[([^\[\]]*)\]\((\.\./[^)#\s]*)([^)\s]*)\)", installed, page.read_text())


def stripped(program: Program) -> bytes:
    with tempfile.TemporaryDirectory() as name:
        output("strip", "-o", Path(name, "raftoral"), program.path)
        return Path(name, "raftoral").read_bytes()


def instance_unit() -> str:
    """`raftoral@NAME` runs a further node on the machine, with its own settings and directories."""
    unit = (ROOT / "deploy/raftoral.service").read_text()
    return unit.replace(f"/{CONFIGURATION}", "/etc/raftoral/%i.conf").replace("Directory=raftoral", "Directory=raftoral-%i").replace(
        "/etc/default/raftoral", "/etc/default/raftoral-%i"
    )


def contents(program: Program, version: str) -> dict[str, bytes]:
    """By path. Those that end in .gz are not compressed yet."""
    date = formatdate(program.time).replace("-0000", "+0000")
    parts = ["the Swift runtime, Dispatch and Foundation", *sources(program)]
    texts = {f"usr/{path}": text for path, text in program.completions("vendor-completions").items()} | {
        "usr/share/man/man1/raftoral.1.gz": manual_page(program),
        f"{DOC}/copyright": COPYRIGHT.format(year=date.split()[3], parts="\n".join(f"  {part}" for part in parts)),
        f"{DOC}/third-party-licenses.gz": program.licenses,
        f"{DOC}/NEWS.gz": (ROOT / "CHANGELOG.md").read_text(),
        f"{DOC}/changelog.gz": f"raftoral ({version}) stable; urgency=medium\n\n  * See NEWS.gz.\n\n -- {maintainer()}  {date}\n",
        "lib/systemd/system/raftoral@.service": instance_unit(),
        "DEBIAN/conffiles": f"/{CONFIGURATION}\n",
    }
    copies = {path: ROOT / source for path, source in COPIES.items()}
    copies |= {f"{DOC}/{page.relative_to(ROOT)}": page for page in (ROOT / "docs").rglob("*") if page.is_file()}
    places = {file: path for path, file in copies.items()} | {ROOT / "CHANGELOG.md": f"{DOC}/NEWS.gz"}
    texts |= {path: with_installed_links(file, places) for path, file in copies.items() if file.suffix == ".md"}
    files = {path: file.read_bytes() for path, file in copies.items()} | {"usr/bin/raftoral": stripped(program)}
    return files | {path: text.encode() for path, text in texts.items()}


def sources(program: Program) -> list[str]:
    listed = output("dpkg-query", "--show", "--showformat=${source:Package} (= ${source:Version})\n", *program.static_libraries)
    return sorted(set(listed.splitlines()))


def shared_libraries(program: Program) -> str:
    """The packages, with the versions that the program's symbols need."""
    with tempfile.TemporaryDirectory() as name:
        # dpkg-shlibdeps expects the folders of a source package.
        Path(name, "debian/raftoral/DEBIAN").mkdir(parents=True)
        Path(name, "debian/control").write_text("Source: raftoral\n")
        copy = shutil.copy(program.path, Path(name, "debian/raftoral/raftoral"))
        lenient = ["--ignore-missing-info"] if program.further_libraries else []
        return output("dpkg-shlibdeps", "-O", "--warnings=0", *lenient, copy, folder=Path(name)).strip().partition("=")[2]


def build_debian(program: Program, folder: Path) -> Path:
    # With a tilde, 0.3.0~dev comes before 0.3.0.
    version, architecture = program.version.replace("-", "~"), output("dpkg", "--print-architecture").strip()
    files = {
        path: gzip.compress(data, mtime=0) if path.endswith(".gz") else data for path, data in contents(program, version).items()
    }
    installed = {path: data for path, data in sorted(files.items()) if not path.startswith("DEBIAN/")}
    fields = {
        "Package": "raftoral",
        "Version": version,
        "Architecture": architecture,
        "Maintainer": maintainer(),
        "Installed-Size": sum(len(data) // 1024 + 1 for data in installed.values()),
        # The unit reloads by the kill of procps. Schedules read their time zones from tzdata.
        "Depends": f"{shared_libraries(program)}, adduser, procps, tzdata",
        # A node with --allow-url or an archive in S3 loads libcurl.
        "Recommends": "ca-certificates, libcurl4",
        "Built-Using": ", ".join(sources(program)),
        "Section": "net",
        "Priority": "optional",
        "Description": f"{SUMMARY}\n{textwrap.indent(DESCRIPTION, ' ').rstrip()}",
    }
    files["DEBIAN/control"] = "".join(f"{name}: {value}\n" for name, value in fields.items()).encode()
    sums = (f"{hashlib.md5(data).hexdigest()}  {path}\n" for path, data in installed.items() if path != CONFIGURATION)
    files["DEBIAN/md5sums"] = "".join(sums).encode()

    package = folder.resolve() / f"raftoral_{version}_{architecture}.deb"
    with tempfile.TemporaryDirectory() as name:
        tree = Path(name)
        for path, data in files.items():
            (tree / path).parent.mkdir(parents=True, exist_ok=True)
            (tree / path).write_bytes(data)
            (tree / path).chmod(0o755 if data.startswith((b"#!/bin/sh", b"\x7fELF")) else 0o644)
        for directory in [tree, *filter(Path.is_dir, tree.rglob("*"))]:
            directory.chmod(0o755)
        subprocess.run(
            ["dpkg-deb", "--root-owner-group", "-Zgzip", "-z6", "--build", tree, package],
            check=True, stdout=subprocess.DEVNULL, env=os.environ | {"SOURCE_DATE_EPOCH": str(program.time)},
        )
    return package
