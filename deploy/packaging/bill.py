"""Prints the bill of materials of a binary as CycloneDX: bill.py SOURCE TARGET BINARY C_COMPILER.

Crates come from `cargo tree`, which resolves features as the build does. Cargo.lock and `cargo metadata` also list
those of the tests and the sandbox. The compiler is empty if the binary was built elsewhere.
"""

import hashlib
import json
import re
import subprocess
import sys
import tomllib
from pathlib import Path
from urllib.parse import quote

source, target, binary, compiler = sys.argv[1:]


def output(*command, given=""):
    return subprocess.run(command, cwd=source, input=given, stdout=subprocess.PIPE, text=True, check=True).stdout


def component(kind, name, version, licence, checksum=None):
    reference = f"pkg:{kind}/{name}" + (f"@{quote(version)}" if version else "")
    found = {"type": "library", "bom-ref": reference, "name": name, "version": version, "purl": reference}
    # Older crates write "MIT/Apache-2.0".
    found["licenses"] = licence and [{"expression": re.sub(r" */ *", " OR ", licence)}]
    found["hashes"] = checksum and [{"alg": "SHA-256", "content": checksum}]
    return {key: value for key, value in found.items() if value}


locked = tomllib.loads(Path(source, "Cargo.lock").read_text())["package"]
checksums = {(crate["name"], crate["version"]): crate.get("checksum") for crate in locked}
selection = ["--package", "causeway", "--target", target, "--edges", "normal,no-proc-macro"]
tree = output("cargo", "tree", "--locked", "--color", "never", *selection, "--prefix", "depth", "--format", " {p}|{l}|")
components, needs, path = {}, {}, []
for line in tree.splitlines():
    depth, name, version, licence = re.match(r"(\d+) (\S+) v([^ |]+)[^|]*\|([^|]*)\|", line).groups()
    checksum = checksums[name, version]
    # Crates of the workspace are not those of the same name at crates.io.
    crate = component("cargo" if checksum else "generic", name, version, licence, checksum)
    reference = crate["bom-ref"]
    components[reference] = crate
    needs.setdefault(reference, set())
    path[int(depth) :] = [reference]
    if len(path) > 1:
        needs[path[-2]].add(reference)

program = components.pop(path[0]) | {"type": "application"}
program["hashes"] = [{"alg": "SHA-256", "content": hashlib.sha256(Path(binary).read_bytes()).hexdigest()}]
rust = glibc = None
if compiler:
    rust = output("rustc", "--version").split()[1]
    macros = output(compiler, "-E", "-P", "-include", "features.h", "-", given="__GLIBC__ __GLIBC_MINOR__")
    glibc = ".".join(macros.split()[-2:])
for name, version, licence in [("rust-std", rust, "MIT OR Apache-2.0"), ("glibc", glibc, "LGPL-2.1-or-later")]:
    library = component("generic", name, version, licence)
    components[library["bom-ref"]] = library
    needs[path[0]].add(library["bom-ref"])

bill = {
    "bomFormat": "CycloneDX",
    "specVersion": "1.5",
    "version": 1,
    "metadata": {"component": program, "properties": [{"name": "cdx:rustc:sbom:target:triple", "value": target}]},
    "components": [components[reference] for reference in sorted(components)],
    "dependencies": [{"ref": reference, "dependsOn": sorted(needs[reference])} for reference in sorted(needs)],
}
print(json.dumps(bill, indent=1))
