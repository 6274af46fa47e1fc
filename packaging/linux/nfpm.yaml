# The .deb and the .rpm, made by packaging/linux/build.sh with nfpm (https://nfpm.goreleaser.com).
# Owners count for the .rpm; for the .deb, deb/postinst sets them, as the user doesn't exist before.
name: quorate
arch: ${ARCH}
platform: linux
version: ${VERSION}
section: database
priority: optional
maintainer: Quorate maintainers <quorate@users.noreply.github.com>
vendor: Quorate
homepage: https://github.com/quorate/quorate
license: Apache-2.0
description: |-
  Strongly consistent store that speaks the Redis protocol
  Quorate appears to clients as Redis 8.0. A write is acknowledged only after a
  majority of replicas has it on stable storage, and every read sees every
  acknowledged write.

contents:
  - {src: "${DIST}/bin/linux-${ARCH}/quorate", dst: /usr/bin/quorate, expand: true, file_info: {mode: 0755}}
  - {src: "${DIST}/share/quorate.service", dst: /usr/lib/systemd/system/quorate.service, expand: true, file_info: &file {mode: 0644}}
  - {src: "${DIST}/share/quorate-manager.service", dst: /usr/lib/systemd/system/quorate-manager.service, expand: true, file_info: *file}
  - {src: packaging/quorate-databases.service, dst: /usr/lib/systemd/system/quorate-databases.service, file_info: *file}
  # Not in /usr/bin, where no two packages can have a file of the same name: this one is Redis Enterprise's.
  - {src: /usr/bin/quorate, dst: /usr/lib/quorate/rladmin, type: symlink}
  - {src: /usr/bin/quorate, dst: /usr/lib/quorate/crdb-cli, type: symlink}
  # CONFIG REWRITE and ACL SAVE write new files beside the old ones.
  - {dst: /etc/quorate, type: dir, file_info: {mode: 0750, owner: quorate, group: quorate}}
  - {src: packaging/redis.conf, dst: /etc/quorate/redis.conf, type: config|noreplace, file_info: {mode: 0640, owner: quorate, group: quorate}}
  - {dst: /var/lib/quorate, type: dir, file_info: {mode: 0700, owner: quorate, group: quorate}}
  - {src: "${DIST}/share/man1/quorate.1.gz", dst: /usr/share/man/man1/quorate.1.gz, expand: true, file_info: *file}
  - {src: "${DIST}/share/man1/quorate-*.1.gz", dst: /usr/share/man/man1/, expand: true, file_info: *file}
  - {src: "${DIST}/share/quorate.bash", dst: /usr/share/bash-completion/completions/quorate, expand: true, file_info: *file}
  - {src: "${DIST}/share/_quorate", dst: /usr/share/zsh/vendor-completions/_quorate, packager: deb, expand: true, file_info: *file}
  - {src: "${DIST}/share/_quorate", dst: /usr/share/zsh/site-functions/_quorate, packager: rpm, expand: true, file_info: *file}
  - {src: "${DIST}/share/quorate.fish", dst: /usr/share/fish/vendor_completions.d/quorate.fish, expand: true, file_info: *file}
  - {src: LICENSE, dst: /usr/share/doc/quorate/copyright, file_info: *file}
  - {src: "${DIST}/share/licenses.txt", dst: /usr/share/doc/quorate/licenses.txt, expand: true, file_info: *file}
  - {src: "${DIST}/share/doc", dst: /usr/share/doc/quorate, type: tree, expand: true}
  - {src: packaging/quorate.rules.yml, dst: /usr/share/doc/quorate/quorate.rules.yml, type: symlink} # where it was in 0.5.0

overrides:
  deb:
    depends: [adduser]
    recommends: [redis-tools | valkey-tools]
    scripts:
      postinstall: packaging/linux/deb/postinst
      preremove: packaging/linux/deb/prerm
      postremove: packaging/linux/deb/postrm
  rpm:
    depends: [/usr/sbin/useradd]
    suggests: [redis]
    scripts:
      preinstall: packaging/linux/rpm/pre
      postinstall: packaging/linux/rpm/post
      preremove: packaging/linux/rpm/preun
      postremove: packaging/linux/rpm/postun

rpm:
  buildhost: localhost # otherwise the name of the machine that builds it
