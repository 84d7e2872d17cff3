#!/bin/sh
# An announcer that is started for each request, for a line such as
#
#     announce exec "/etc/raftvip/one-shot.sh /srv/shared/holder"
#
# This example records the holder of the addresses in a file that all nodes share. Replace
# holder and take with calls to your network. The request is in the environment, and as JSON on the
# standard input. docs/announce.md describes it.
file=$1

holder() { cat "$file" 2>/dev/null; }
take() { echo "$RAFTVIP_NODE" >"$file.$$" && mv "$file.$$" "$file"; }

# CLASS TEXT. retryable, throttled, conflict: the daemon retries. auth, config: needs an operator.
fail() {
	printf '{"ok": false, "error": {"class": "%s", "text": "%s"}}\n' "$1" "$2"
	exit
}

case $RAFTVIP_DO in
hello | release) # Nothing to do: the next owner takes them.
	echo '{"ok": true}'
	;;
preflight) # Check that this node could take the addresses. Change nothing.
	test -w "$(dirname "$file")" || fail config "$(dirname "$file") cannot be written to"
	echo '{"ok": true}'
	;;
observe)
	if test "$(holder)" = "$RAFTVIP_NODE"; then
		echo '{"ok": true, "here": true}'
	else
		printf '{"ok": true, "here": false, "holder": "%s"}\n' "$(holder)"
	fi
	;;
ensure) # Move the addresses here. This request is repeated.
	if test "$(holder)" = "$RAFTVIP_NODE"; then
		echo '{"ok": true}'
	elif take; then
		echo '{"ok": true, "changed": true}'
	else
		fail retryable "$file cannot be written"
	fi
	;;
*)
	fail config "unknown request $RAFTVIP_DO"
	;;
esac
