#!/bin/sh
# Checks the models of the rules of leases, groups and pairs: exclusive ownership holds with
# all of them, and fails when any one of them is taken away. README.md explains the rest.
#
#   check.sh quick   only with all rules and a fixed timeout, which is what CI runs
#   check.sh         also with a timeout that changes, and without each rule
#   check.sh deep    also larger bounds
set -eu

for tool in spin gcc; do
	if ! command -v $tool >/dev/null; then
		echo "error: $tool is not installed" >&2
		echo "hint: on Debian and Ubuntu: apt-get install spin gcc" >&2
		exit 2
	fi
done
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || :; rm -rf "$work"' EXIT
trap 'exit 130' INT TERM
jobs=$(nproc)
depth=${1:-} model=lease started=0 told=0 failed=0

# check WANT NAME [-DMACRO...] checks one configuration. WANT is what is expected:
# holds, overlap (two nodes answer), rebound (a freed voter is bound by an ordinary
# append), unsafe (a pair has two owners, two leaders of a term, loses a commit, or
# leaves the provider at the standby, or keeps the node that clients reached less) or reached (something that must be possible is).
check() {
	want=$1 name=$2
	shift 2
	begin=$(date +%s)
	optimize=-O0 # most counterexamples are found in less time than the optimizer takes
	case "$want $*" in
	holds* | *-DCHANGE=2*) optimize=-O2 ;; # millions of states
	esac
	if ! spin -a "$@" "$here/$model.pml" >spin.log 2>&1 ||
		! gcc $optimize -w -DSAFETY -DNOREDUCE -DNOBOUNDCHECK -DVECTORSZ=128 -DMEMLIM=3900 -o pan pan.c >>spin.log 2>&1; then
		cat spin.log
		return 1
	fi
	./pan -m100000 -w24 >pan.log 2>&1 || true
	if grep -q 'errors: 0' pan.log && ! grep -Eq 'out of memory|max search depth|memory limit' pan.log; then
		got=holds
	elif ! grep -q 'assertion violated' pan.log; then
		got=unfinished
	elif grep 'assertion violated' pan.log | grep -q owner; then
		got=reached
	elif grep 'assertion violated' pan.log | grep -q freed; then
		got=rebound
	elif [ $model = pair ] || [ $model = routed ] || [ $model = heal ]; then
		got=unsafe
	else
		got=overlap
	fi
	states=$(sed -n 's/^ *\([0-9.e+]*\) states, stored.*/\1/p' pan.log)
	verdict=ok
	[ "$got" = "$want" ] || verdict="UNEXPECTED, want $want"
	printf '%-32s %-10s %9s states %4d s  %s\n' "$name" "$got" "$states" $(($(date +%s) - begin)) "$verdict"
	[ "$got" != unfinished ] || cat pan.log
	[ "$got" = "$want" ]
}

# run has a configuration checked beside others, and tell the results in order.
run() {
	case "$depth $*" in
	quick*-DNO_* | quick*-DCHANGE=* | 'quick overlap'* | 'quick unsafe'*) return ;;
	esac
	started=$((started + 1))
	mkdir "$work/$started"
	(cd "$work/$started" && check "$@" >out 2>&1) &
	eval "pid$started=$!"
	[ $((started - told)) -lt "$jobs" ] || tell
}

tell() {
	told=$((told + 1))
	eval "wait \$pid$told" || failed=1
	cat "$work/$told/out"
	rm -r "${work:?}/$told"
}

run holds 'all rules'

# The model is not vacuous.
run reached 'owns' -DREACH=1
run reached 'moves by expiry' -DREACH=2
run reached 'moves before the old lease ends' -DREACH=3
run reached 'takes a release back' -DREACH=4
run reached 'moves to a restarted node' -DREACH=5

for rule in LEASE_NOT_SHORTER NO_SEND_STAMP NO_PROMISE NO_PROMISE_BINDS_SELF NO_PROMISE_AFTER_RESTART \
	NO_VOTE_ON_DISK NO_SECOND_LOOK NO_REVOKE_BEFORE_VOTE NO_REVOKED_REMEMBERED NO_REVOKE_BEFORE_TRANSFER \
	NO_UNBOUND_UNTIL_REBIND NO_REBIND_REFUSED NO_RELEASE_NUMBER NO_CALLS_ENDED NO_TERM_AFTER_RESTART \
	NO_ATOMIC_STAND NO_VOTE_PROMISE NO_ASKED_ANSWERS; do
	run overlap $rule -D$rule
done

# Rules that make moves fast, not exclusive: without them nothing overlaps, but
# what they are there for is gone.
run rebound NO_RELEASED_STAYS_FREE -DNO_RELEASED_STAYS_FREE
run holds '  nothing overlaps' -DNO_RELEASED_STAYS_FREE -DONLY_EXCLUSIVE -DRESTARTS=0
run holds 'NO_PROMISE_FREED: no fast move' -DNO_PROMISE_FREED -DREACH=3 -DRESTARTS=0

# Beats and their answers that are lost, repeated, late and out of order.
datagrams='-DDATAGRAMS -DTERMS=2'
run holds datagrams $datagrams -DRESTARTS=0
run overlap NO_FIRST_STAMP $datagrams -DRESTARTS=0 -DRELEASES=0 -DNO_FIRST_STAMP

# A promise that changes while all this goes on.
up='-DCHANGE=1 -DRELEASES=0' down='-DCHANGE=2 -DRELEASES=0'
run holds 'promise grows' $up
run holds 'promise shrinks' $down -DTERMS=2
run overlap NO_LENGTH_OF_SENDING $up -DNO_LENGTH_OF_SENDING
run overlap NO_STATE_ON_DISK $up -DNO_STATE_ON_DISK
run overlap 'NO_WAIT_FOR_ALL, grows' $up -DNO_WAIT_FOR_ALL
run overlap 'NO_WAIT_FOR_ALL, shrinks' $down -DTERMS=2 -DNO_WAIT_FOR_ALL
run overlap NO_WAIT_FOR_LEASES $down -DTERMS=2 -DNO_WAIT_FOR_LEASES

# A lease that one process carries to the next.
carry='-DCARRY -DRESTARTS=0'
run holds 'a restart in place' $carry
run reached '  owns under both leases' $carry -DREACH=6
for rule in NO_CARRY_ENDS_BEFORE_VOTE NO_CARRY_ENDS_BEFORE_RELEASE NO_CARRY_STILL_RUNS; do
	run overlap $rule $carry -D$rule
done

# Addresses that move between groups.
model=groups
run holds 'groups: all rules' -DCHANGES=2
run reached '  there and back' -DREACH -DCHANGES=2
for rule in NO_HOLDER NO_OWN_LIST NO_NEWER_LIST NO_TURNED NO_OWNERS_WORD NO_STRAYS_FIRST NO_LEASE_FIRST; do
	run overlap $rule -D$rule -DCHANGES=1
done
run overlap ID_REUSED -DID_REUSED -DCHANGES=2
run overlap NO_VERSION -DNO_VERSION -DCHANGES=3

# The third vote of a pair.
model=pair
run holds 'pair: all rules' -DBAD_DISK
run unsafe NO_WAIT_AT_START -DBAD_DISK -DNO_WAIT_AT_START
for rule in NO_PROMISE NO_REST NO_WAIT NO_TERM NO_INDEX NO_WRITE_FIRST NO_OUT_ON_DISK HOLDER_GIVES NO_OUT_IS_FINAL \
	NO_LOWER_ID NO_ROUND_OF_ANSWER CELL_LOST; do
	entries=1
	[ $rule != NO_INDEX ] || entries=2
	run unsafe $rule -D$rule -DMAXLEN=$entries
done

# Leases from the LAN.
model=lan
run holds 'lan: all rules'
run reached '  the standby takes over' -DREACH
for rule in LEASE_NOT_SHORTER NO_ADVERT_FIRST NO_WAIT_AFTER_ADVERT NO_WAIT_AFTER_CUT NO_LEASE_ENDED NO_FIRST_COME NO_RUNNING_LEASE NO_EVIDENCE \
	NO_WAIT_AFTER_START TEST_IS_EVIDENCE NO_OPERATORS_WORD NO_SILENCE_FIRST; do
	run overlap $rule -D$rule
done

# A pair that shares no LAN.
model=routed
run holds 'routed: all rules'
run reached '  settles on the standby' -DREACH
for rule in NO_YIELD NO_REPETITION NO_WAIT_FOR_HOOKS NO_DOUBT_OF_A_CLAIM NO_DOUBT_ON_DISK; do
	run unsafe $rule -D$rule
done
model=heal
run holds 'heal: all rules'
run reached '  the stand-in stays' -DREACH
for rule in NO_COUNT NO_COUNT_OF_BOTH NO_RISING_COUNT NO_INSISTING; do
	run unsafe $rule -D$rule
done
model=lease

if [ "$depth" = deep ]; then
	run holds 'promise shrinks, three terms' $down
	run holds 'datagrams and a restart' $datagrams
	run holds 'numbered nodes' -DNO_SYMMETRY -DRESTARTS=0
	run holds 'promise of 3 ticks' -DP=3 -DRESTARTS=0
	run holds 'two releases' -DRELEASES=2 -DRESTARTS=0
	run holds 'two restarts' -DRESTARTS=2 -DRELEASES=0
	run holds 'answers in three steps' -DSPLIT -DRESTARTS=0
	run holds '  NO_AGREES' -DSPLIT -DNO_AGREES -DRESTARTS=0
	run holds '  NO_LENGTH_OF_NOW' $down -DNO_LENGTH_OF_NOW
	run holds '  NO_APPLIED_FIRST' $down -DNO_APPLIED_FIRST
	model=groups
	run holds 'groups: three changes'
	run holds '  NO_MORE_THAN_KNOWN' -DNO_MORE_THAN_KNOWN
	model=pair
	run holds 'pair: two entries' -DMAXLEN=2
	run reached '  each commits alone' -DREACH -DMAXLEN=2
	run holds 'pair: three rounds' -DMAXR=2
fi
while [ $told -lt $started ]; do
	tell
done
exit $failed
