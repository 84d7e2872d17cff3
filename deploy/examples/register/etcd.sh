#!/bin/sh
# A register in etcd. Usage: etcd.sh SETTINGS create CELL VALUE, or etcd.sh SETTINGS read CELL.
#
# SETTINGS is a file of mode 0600 with etcdctl's variables, such as ETCDCTL_ENDPOINTS=URL,URL and
# ETCDCTL_CERT=FILE.
set -eu
set -a
ETCDCTL_API=3
ETCDCTL_COMMAND_TIMEOUT=4s # raftvip waits for 5 s, and should see etcd's own error
. "$1"
set +a
key=/raftvip/$3

case $2 in
create)
	value=$(printf '%s\n' "$4" | sed 's/[\\"]/\\&/g')
	# The three paragraphs are the condition, the request if it holds, and the request otherwise.
	result=$(printf 'create("%s") = "0"\n\nput -- %s "%s"\n\n\n' "$key" "$key" "$value" |
		timeout --foreground --verbose "$ETCDCTL_COMMAND_TIMEOUT" etcdctl txn) # txn has no timeout of its own
	case $result in
	SUCCESS*) echo created ;;
	FAILURE*) echo exists ;;
	*) exit 1 ;;
	esac
	;;
read)
	value=$(etcdctl get --consistency=l --print-value-only "$key")
	if [ -n "$value" ]; then printf 'found %s\n' "$value"; else echo absent; fi
	;;
*) exit 2 ;;
esac
