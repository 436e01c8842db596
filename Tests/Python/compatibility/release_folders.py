"""The folders with the stored data of releases: those in Tests/Releases, and some in the reference data."""

from compatibility.releases import RELEASES
from support.reference_data import reference_folder

# The release whose workers and clients must work with this version.
PREVIOUS_RELEASE = "f52dc2b2"
# These have all forms of stored data. The folders of the reference data for earlier releases equal those in Tests/Releases.
REFERENCE_RELEASES = ["c115e7a5", "f52dc2b2"]
REFERENCES = [f"reference/{release}" for release in REFERENCE_RELEASES]


def releases_with(name):
    """The releases in Tests/Releases that have this file."""
    return sorted(path.parent.name for path in RELEASES.glob(f"*/{name}"))


def folder_of(release):
    """Call it within a test, which may be skipped for lack of the reference data."""
    return reference_folder("compat") / release.removeprefix("reference/") if release in REFERENCES else RELEASES / release
