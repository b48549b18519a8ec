"""Names the only image of an OCI layout, and adds the list that `docker load` reads: name_image.py LAYOUT NAME:TAG...

containerd takes only the first name.
"""

import json
import sys
from pathlib import Path

layout, names = Path(sys.argv[1]), sys.argv[2:]


def blob(descriptor):
    return "blobs/" + descriptor["digest"].replace(":", "/")


index = json.loads((layout / "index.json").read_text())
(entry,) = index["manifests"]
entry["annotations"]["io.containerd.image.name"] = f"docker.io/library/{names[0]}"
(layout / "index.json").write_text(json.dumps(index))
manifest = json.loads((layout / blob(entry)).read_text())
listed = {"Config": blob(manifest["config"]), "RepoTags": names, "Layers": [blob(each) for each in manifest["layers"]]}
(layout / "manifest.json").write_text(json.dumps([listed]))
