# SPDX-License-Identifier: Apache-2.0
"""Unpacks packages of Debian 13 into a build folder. apt gets its own sources and lists, so the host's stay unchanged."""

import pathlib
import shutil
import subprocess
import tempfile

FOLDER = pathlib.Path(__file__).resolve().parents[2] / ".build-peers/debian13"
KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"


def mirror() -> str:
    """The host's mirror of the main archive. The security archive and other vendors have other labels."""
    query = ["apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian"]
    mirrors = subprocess.check_output(query, text=True).split()
    if not mirrors:
        raise FileNotFoundError("apt knows no Debian mirror; use a Debian 12 or 13 host, and run apt-get update")
    return mirrors[0]


def download(packages: list[str], folder: pathlib.Path) -> None:
    (folder / "lists/partial").mkdir(parents=True)
    (folder / "empty").mkdir()
    (folder / "sources.list").write_text(f"deb [signed-by={KEYRING} target=Packages] {mirror()} trixie main\n")
    settings = {
        "Dir::Etc::SourceList": folder / "sources.list",
        "Dir::Etc::SourceParts": folder / "empty",
        "Dir::State::Lists": folder / "lists",
        "Dir::State::Status": "/dev/null",
        "Dir::Cache": folder,
        # The host may pin its own release.
        "Dir::Etc::Preferences": "/dev/null",
        "Dir::Etc::PreferencesParts": folder / "empty",
        "APT::Default-Release": "trixie",
    }
    apt = ["apt-get", "-qq", *(f"--option={name}={value}" for name, value in settings.items())]
    shutil.chown(folder, "_apt")  # apt downloads as this user
    subprocess.run([*apt, "update", "--error-on=any"], check=True)
    subprocess.run([*apt, "download", *packages], cwd=folder, check=True)


def version_file(package: str) -> pathlib.Path:
    """It exists once the package is completely unpacked."""
    return FOLDER / f"{package}.version"


def unpack(*packages: str) -> None:
    """Adds the missing packages to FOLDER, without their dependencies."""
    missing = [package for package in packages if not version_file(package).exists()]
    if not missing:
        return
    print(f"unpacking Debian 13's {missing[0]} into {FOLDER}", flush=True)
    FOLDER.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="gb-apt-") as name:
        folder = pathlib.Path(name)
        download(missing, folder)
        for archive in folder.glob("*.deb"):
            subprocess.run(["dpkg-deb", "--extract", archive, FOLDER], check=True)
            package, number = subprocess.check_output(["dpkg-deb", "--show", archive], text=True).split()
            version_file(package).write_text(number)


def version(package: str) -> str:
    return version_file(package).read_text()
