#!/bin/sh
# progress.sh TEXT COMMAND... says what a command does, and shows that it still runs. Go prints nothing while it compiles.
echo "$1" >&2
shift
(
	seconds=0
	while sleep 1 2>/dev/null && kill -0 $$ 2>/dev/null; do
		seconds=$((seconds + 1))
		[ $((seconds % 20)) != 0 ] || echo "  still working, for $seconds s ..." >&2
	done
) >/dev/null &
trap 'kill $! 2>/dev/null' EXIT
"$@"
