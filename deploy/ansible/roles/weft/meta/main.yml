galaxy_info:
  role_name: weft
  author: The Weft maintainers
  description: Installs Weft and forms a cluster
  license: Apache-2.0
  min_ansible_version: "2.14"
  platforms:
    - name: Debian
      # Also trixie, which the linter of Debian 12 does not know.
      versions: [bookworm]
dependencies: []
