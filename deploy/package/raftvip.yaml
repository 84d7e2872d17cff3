# The packages raftvip: what "make install" installs, and what goes with it. The variables are
# those of package.mk.
name: raftvip
arch: ${PACKAGE_ARCH}
version: ${PACKAGE_VERSION}
version_schema: none
section: net
priority: optional
maintainer: ${MAINTAINER}
license: Apache-2.0
description: |
  virtual IP addresses that survive without multicast
  Two or more machines form a Raft group over TCP; its leader owns the virtual
  IP addresses. It takes the place of keepalived and reads its configuration.
  The kernel stops answering for an address when the daemon dies or freezes.
  safety.md has the exact guarantee, and its exceptions for pairs and clouds.
contents:
  - src: ${STAGE}/usr
    dst: /usr
    type: tree
    expand: true
  - src: deploy/package/lintian-overrides
    dst: /usr/share/lintian/overrides/raftvip
    file_info: {mode: 0644}
    packager: deb
  - src: ${STAGE}/etc
    dst: /etc
    type: config|noreplace|tree
    expand: true
  - src: ../site-functions/_raftvip
    dst: /usr/share/zsh/vendor-completions/_raftvip
    type: symlink
    packager: deb
rpm:
  summary: Virtual IP addresses that survive without multicast
  buildhost: localhost
  scripts:
    posttrans: deploy/package/rpm/posttrans
deb:
  triggers:
    interest_noawait: [/usr/sbin/raftvip-bgp, /usr/sbin/raftvip-cloud] # drivers that the daemon runs
overrides:
  deb:
    scripts:
      preinstall: deploy/package/deb/preinst
      postinstall: deploy/package/deb/postinst
      preremove: deploy/package/deb/prerm
      postremove: deploy/package/deb/postrm
  rpm:
    scripts:
      postinstall: deploy/package/rpm/post
      preremove: deploy/package/rpm/preun
      postremove: deploy/package/rpm/postun
