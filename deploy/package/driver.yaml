# The packages of a driver: a program that raftvip starts where "announce" asks for it.
name: ${PROGRAM}
arch: ${PACKAGE_ARCH}
version: ${PACKAGE_VERSION}
version_schema: none
section: net
priority: optional
maintainer: ${MAINTAINER}
license: Apache-2.0
description: |
  ${DESCRIPTION}
  raftvip runs this program where its configuration asks for it.
depends: [raftvip]
contents:
  - src: ${STAGE}/usr
    dst: /usr
    type: tree
    expand: true
  - src: deploy/package/lintian-overrides
    dst: /usr/share/lintian/overrides/${PROGRAM}
    file_info: {mode: 0644}
    expand: true
    packager: deb
rpm:
  buildhost: localhost
  scripts:
    posttrans: deploy/package/rpm/posttrans
overrides:
  rpm:
    scripts:
      postinstall: deploy/package/rpm/driver-post
