# The manual as a site. Build it with ./scripts/docs. Paths are relative to this file.
site_name: Pathmesh
docs_dir: ../docs
site_dir: ../build/site
use_directory_urls: false # Links also work when the site is opened from a directory.

theme:
  name: readthedocs
  highlightjs: false # It would be loaded from a CDN.
  navigation_depth: 3

hooks:
  - ../scripts/mkdocs_hooks.py

strict: true
validation:
  omitted_files: warn
  not_found: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

nav:
  - README.md
  - Getting started:
      - getting-started/demo.md
      - getting-started/concepts.md
  - Audit a host:
      - getting-started/tested.md
      - getting-started/install.md
      - how-to/audit.md
  - Monitor the cluster:
      - getting-started/quick-start.md
      - how-to/alerts.md
      - how-to/web-page.md
      - how-to/problems.md
      - how-to/paths.md
      - how-to/nvme.md
      - how-to/monitoring.md
      - how-to/scripting.md
  - Plan work on the SAN:
      - how-to/san.md
      - how-to/accept.md
  - Manage the configuration:
      - getting-started/take-over.md
      - how-to/luns.md
      - how-to/configuration.md
      - how-to/iscsi-and-lvm.md
      - how-to/proxmox.md
  - Maintain Pathmesh:
      - how-to/nodes.md
      - how-to/upgrade.md
  - Troubleshooting:
      - troubleshooting/README.md
      - troubleshooting/paths-down.md
      - troubleshooting/lun-missing.md
      - troubleshooting/mounted-twice.md
      - troubleshooting/change-not-applied.md
      - troubleshooting/node-offline.md
      - troubleshooting/disaster-recovery.md
      - troubleshooting/compromised-node.md
  - Reference:
      - reference/commands.md
      - reference/options.md
      - reference/settings.md
      - reference/codes.md
      - reference/situations.md
      - reference/demo-setups.md
      - reference/api.md
      - reference/files-and-ports.md
      - reference/limits.md
      - reference/security.md
  - Internals:
      - internals/architecture.md
      - internals/protocol.md
      - internals/decisions.md
      - internals/audit.md
      - internals/formats.md
      - internals/glossary.md
      - internals/limits.md
      - internals/benchmarks.md
      - internals/testing.md
