from __future__ import annotations

from scaler.model.network import on_one_subnet


def test_nodes_are_split_by_subnet_without_comparing_their_names() -> None:
    compared = []

    class Name(str):
        __slots__ = ()
        __hash__ = str.__hash__

        def __eq__(self, other: object) -> bool:
            compared.append(other)
            return super().__eq__(other)

    addresses = {"n1": "10.0.0.2", "n2": "10.0.1.2", "n3": "", "n4": "10.0.0.3"}
    split = on_one_subnet("10.0.0.1/24", {Name(name): address for name, address in addresses.items()})
    assert not compared
    assert split == (["n1", "n4"], ["n2"])
