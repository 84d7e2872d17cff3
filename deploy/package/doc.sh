#!/bin/sh
# doc.sh PROGRAM DIR [OTHER]: writes to DIR what a package has to say about itself: whose it is, what the
# libraries in PROGRAM and in its OTHER program are licensed under, and which version it is.
set -eu
program=$1 dir=$2
mkdir -p "$dir"
{
	cat NOTICE
	printf '\nOn Debian the Apache License is in /usr/share/common-licenses/Apache-2.0. The licences of\n'
	printf 'all libraries in the program are in licenses.gz, beside this file.\n'
} >"$dir/copyright"
go_licence=$(go env GOROOT)/LICENSE
# Debian's Go has no licence in its root. golang.org/x/sys has the same text.
[ -f "$go_licence" ] || go_licence=$(go list -m -f '{{.Dir}}' golang.org/x/sys)/LICENSE
modules=$(go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}} {{.Dir}}{{end}}{{end}}' "./cmd/$program" ${3:+"./cmd/$3"})
# No step that can fail is on the left of a pipe, where the shell would ignore its failure.
{
	printf '=== Go\n\n'
	cat "$go_licence"
	echo "$modules" | sort -u | while read -r module version at; do
		found=
		for file in "$at"/LICEN[CS]E* "$at"/COPYING* "$at"/NOTICE*; do
			[ -f "$file" ] || continue
			printf '\n=== %s %s: %s\n\n' "$module" "$version" "${file##*/}"
			cat "$file"
			found=1
		done
		[ -n "$found" ] || { echo "error: the module $module has no licence file in $at" >&2 && exit 1; }
	done
} >"$dir/licenses"
gzip -9nf "$dir/licenses"
gzip -9n >"$dir/changelog.gz" <<END
$program ($PACKAGE_VERSION) stable; urgency=medium

  * See CHANGELOG.md in the documentation of raftvip.

 -- $MAINTAINER  $(date --utc --rfc-email --date="@$SOURCE_DATE_EPOCH")
END
