"""The named labels of a check or an event, such as its project and its API key."""

import re
from collections.abc import Mapping
from enum import Enum
from typing import Any
from uuid import UUID

# None means none, and satisfies a name that the policy lists.
Labels = Mapping[str, str | bytes | int | UUID | None]
# In the order of the names.
LabelPairs = tuple[tuple[str, str | None], ...]

NAMES_MAX = 5
VALUE_BYTES_MAX = 64
NAME = re.compile("[a-z][a-z0-9_]{0,31}")
# Any text without control characters and surrogates.
VALUE = re.compile(r"[^\x00-\x1f\x7f-\x9f\ud800-\udfff]+")


def check_mapping(labels: Labels | None) -> Labels:
    if labels is None:
        return {}
    if not isinstance(labels, Mapping):
        raise TypeError(f'labels must be a mapping such as {{"project": "web"}}, not {type(labels).__name__}')
    return labels


def format_labels(labels: Labels | None) -> dict[str, str | None]:
    """Returns a copy that is plain JSON."""
    return {name: format_value(name, value) for name, value in check_mapping(labels).items()}


def format_value(name: str, value: object) -> str | None:
    # `str` would return the name of a member, while a request has its value.
    value = value.value if isinstance(value, Enum) else value
    if value is None or isinstance(value, str):
        return value
    if isinstance(value, bytes):
        # WSGI and Starlette decode headers in the same way.
        return value.decode("latin-1")
    if isinstance(value, int | UUID) and not isinstance(value, bool):
        return str(value)
    raise TypeError(f"the label {name} must be text, an integer, a UUID or None, not {type(value).__name__}")


def parse_labels(labels: Labels) -> LabelPairs:
    """The cluster checks labels too, but a request with an invalid label must also fail in an outage."""
    values = format_labels(labels)
    if len(values) > NAMES_MAX or not all(map(NAME.fullmatch, values)):
        raise ValueError(f"labels can have up to {NAMES_MAX} names that match {NAME.pattern}")
    for name, value in values.items():
        if value is not None and not (VALUE.fullmatch(value) and len(value.encode()) <= VALUE_BYTES_MAX):
            # The message omits the value, which may be an API key.
            raise ValueError(f"the label {name} must be 1 to {VALUE_BYTES_MAX} bytes of printable text")
    return tuple(sorted(values.items()))


def merge_valid_labels(
    labels: Mapping[str, str | None], changes: Labels | None
) -> tuple[dict[str, str | None], list[str]]:
    """Applies the changes that a node would accept, and also returns the names of the others."""
    merged = dict(labels)

    def add(name: str, value: Any) -> bool:
        try:
            merged.update(parse_labels({**merged, name: value}))
        except (TypeError, ValueError):
            return False
        return True

    dropped = [name for name, value in check_mapping(changes).items() if not add(name, value)]
    for name in dropped:
        # The policy may list the name, and would then refuse a settlement that omits it.
        add(name, merged.get(name))
    return merged, dropped
