#!/bin/sh
# Prints an nfpm configuration that marks the documentation, so that "rpm -qd" lists it and --excludedocs omits it.
#
#   rpmdocs.sh CONFIGURATION STAGE REST
#
# nfpm marks only single files, and they must not be part of a tree. REST therefore becomes STAGE without them.
set -eu
configuration=$1 stage=$2 rest=$3

rm -rf "$rest"
cp -al "$stage" "$rest"
sed '/^contents:/q' "$configuration"
(cd "$stage" && find usr/share/doc usr/share/man -type f) | LC_ALL=C sort | while read -r file; do
	case ${file##*/} in
	copyright | licenses.gz) type=license ;;
	*) type=doc ;;
	esac
	printf '  - {src: "%s", dst: "/%s", type: %s}\n' "$stage/$file" "$file" $type
	rm "$rest/$file"
done
sed '1,/^contents:/d' "$configuration"
find "$rest" -type d -exec touch --date="@$SOURCE_DATE_EPOCH" {} +
