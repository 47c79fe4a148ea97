"""Creates the objects of specimens.yaml, and reads what a user would see of them."""

from base64 import b64encode
from pathlib import Path

import yaml
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

NAME = "specimen"
SPECIMENS = yaml.safe_load(Path(__file__).with_suffix(".yaml").read_text())
CUSTOM = {"name": "specimens", "namespaced": True, "root": "/apis/example.net/v2"}


async def stored_kinds(plane):
    """Return the built-in resources that can be created and read, by kind."""
    groups = (await plane.get("/apis"))["groups"]
    versions = [one["preferredVersion"]["groupVersion"] for one in groups]
    built_in = [one for one in versions if "example." not in one and ".test/" not in one]
    return {
        resource["kind"]: resource | {"root": root}
        for root in (*(f"/apis/{one}" for one in built_in), "/api/v1")
        for resource in (await plane.get(root))["resources"]
        if "/" not in resource["name"] and {"create", "get"} <= set(resource["verbs"])
    }


async def create_specimens(plane, kinds):
    """Return their paths."""
    paths = []
    for specimen in SPECIMENS:
        resource = (kinds | {"Specimen": CUSTOM})[specimen["kind"]]
        scope = f"/namespaces/{NAME}" if resource["namespaced"] else ""
        metadata = {"name": NAME} | specimen.get("metadata", {})
        body = specimen | {"apiVersion": resource["root"].split("/", 2)[2], "metadata": metadata}
        if specimen["kind"] == "CertificateSigningRequest":
            body["spec"] = body["spec"] | {"request": signing_request()}
        await plane.until(collection := f"{resource['root']}{scope}/{resource['name']}")
        await plane.send("POST", collection, body)
        paths.append(f"{collection}/{metadata['name']}")
    return paths


def signing_request():
    builder = x509.CertificateSigningRequestBuilder(x509.Name.from_rfc4514_string("CN=a"))
    request = builder.sign(ec.generate_private_key(ec.SECP256R1()), hashes.SHA256())
    return b64encode(request.public_bytes(serialization.Encoding.PEM)).decode()


def content(found):
    """Return an object without what identifies one incarnation, or what controllers maintain."""
    metadata = found["metadata"]
    text = yaml.dump(found | {"metadata": metadata.get("labels"), "status": None})
    kept = yaml.safe_load(text.replace(metadata["uid"], "UID"))
    spec = kept.get("spec", {})
    spec.pop("ephemeralContainers", None)
    spec.get("claimRef", {}).pop("uid", None)
    spec.get("claimRef", {}).pop("resourceVersion", None)
    if found["kind"] == "Node":
        spec["taints"] = [one for one in spec["taints"] if "kubernetes.io" not in one["key"]]
    if found["kind"] == "CertificateSigningRequest":
        kept["spec"] = {name: spec[name] for name in ("request", "signerName", "usages")}
    return kept
