from tests.unit.app.settings_compare.installed import cluster  # noqa: F401 - a fixture
