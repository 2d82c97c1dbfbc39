"""The settings of Sphinx, for make docs."""

from scaler import __version__

project = "scaler"
version = release = __version__
extensions = ["myst_parser"]
exclude_patterns = ["_build"]
html_theme = "furo"
html_title = f"scaler {version}"
highlight_language = "text"
myst_heading_anchors = 4
html_static_path = ["_static"]
html_css_files = ["manual.css"]
