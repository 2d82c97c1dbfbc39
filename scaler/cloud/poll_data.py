"""Give types to what a driver needs to poll an operation; a journal stores it as text, in ``Operation.more``."""

from __future__ import annotations

from datetime import datetime
from typing import TYPE_CHECKING, Annotated, Self

from pydantic import BeforeValidator, ConfigDict, Field, PlainSerializer

from scaler.model.base import AliasedValue

if TYPE_CHECKING:
    from scaler.model.pools import Operation


def _split_words(value: object) -> object:
    return value.split() if isinstance(value, str) else value


Words = Annotated[tuple[str, ...], BeforeValidator(_split_words), PlainSerializer(lambda words: " ".join(words))]  # noqa: PLW0108 - pydantic reads the signature
Time = Annotated[datetime, PlainSerializer(lambda time: time.isoformat())]


class PollData(AliasedValue):
    """The base of such values. A field's alias is its key in journals, and must not change."""

    model_config = ConfigDict(extra="ignore")

    @classmethod
    def of(cls, operation: Operation) -> Self:
        """Return what ``operation`` has stored, with defaults for the rest."""
        return cls.model_validate(operation.more)

    def to_journal(self) -> dict[str, str]:
        """Return the fields that were set, as ``Operation.more`` stores them."""
        fields = self.model_dump(exclude_unset=True, exclude_none=True)
        return {key: str(value) for key, value in fields.items()}


class OldFailures(PollData):
    """The IDs of the machines that were ``not_running`` before an operation, which does not wait for them.

    ``surplus`` is the number of machines that the cloud listed beyond the pool's size.
    """

    not_running: Words = Field(default=(), validation_alias="failed", serialization_alias="failed")
    surplus: int = 0


class ResizeStart(PollData):
    """The number of machines before a resize: one that fails has partly succeeded if the pool has more now."""

    machines_before: int = Field(default=0, validation_alias="before", serialization_alias="before")
