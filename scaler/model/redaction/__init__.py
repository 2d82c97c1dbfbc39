"""Keep secrets out of everything that scaler prints, stores or sends.

``forms`` recognises secrets by their looks, and ``variables`` walks an inventory's values. ``commands`` finds them in
a user's command. ``known`` remembers the secrets that this process has read, and hides them. ``redact`` is stricter,
for text from hosts and for digests.
"""
