"""CRDs and APIServices are stored as v1beta1, which no API server has served since 1.22."""

from typing import Final

from etcdscope.tools.undelete.kubernetes.protobuf import Fields

# v1beta1 has these once in the spec if they are equal in all versions; v1 has them in each version.
_PER_VERSION: Final = {
    "validation": "schema",
    "subresources": "subresources",
    "additionalPrinterColumns": "additionalPrinterColumns",
    "selectableFields": "selectableFields",
}


def convert_to_served_version(fields: Fields) -> None:
    """Errors: LookupError, TypeError or AttributeError for an object of another shape."""
    if fields["apiVersion"] == "apiregistration.k8s.io/v1beta1":
        fields["apiVersion"] = "apiregistration.k8s.io/v1"
    elif fields["apiVersion"] == "apiextensions.k8s.io/v1beta1":
        fields["apiVersion"] = "apiextensions.k8s.io/v1"
        _convert_crd(fields["spec"])


def _convert_crd(spec: Fields) -> None:
    spec.pop("version", None)
    if not spec.get("preserveUnknownFields"):  # v1 leaves out that default
        spec.pop("preserveUnknownFields", None)
    shared = {new: spec.pop(old) for old, new in _PER_VERSION.items() if old in spec}
    for version in spec["versions"]:
        version.update(shared)
        if columns := version.get("additionalPrinterColumns"):
            version["additionalPrinterColumns"] = list(map(_column, columns))
    conversion = spec.get("conversion", {})
    if "webhookClientConfig" in conversion:
        conversion["webhook"] = {
            "clientConfig": conversion.pop("webhookClientConfig"),
            "conversionReviewVersions": conversion.pop("conversionReviewVersions", ["v1beta1"]),
        }


def _column(column: Fields) -> Fields:
    return {"jsonPath" if name == "JSONPath" else name: value for name, value in column.items()}
