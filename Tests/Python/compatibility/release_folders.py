"""The folders with the stored data of releases: those in Tests/Releases, and one in the reference data."""

from compatibility.releases import RELEASES
from support.reference_data import reference_folder

# It has all forms of stored data. The folders of the reference data for earlier releases equal those in Tests/Releases.
REFERENCE = "reference/c115e7a5"


def releases_with(name):
    """The releases in Tests/Releases that have this file."""
    return sorted(path.parent.name for path in RELEASES.glob(f"*/{name}"))


def folder_of(release):
    """Call it within a test, which may be skipped for lack of the reference data."""
    return reference_folder("compat") / release.removeprefix("reference/") if release == REFERENCE else RELEASES / release
