/* Two nodes, one Raft group, a third vote that one of them may hold, and a write-once cell per round.
 * Messages are lost, repeated and late. Nodes restart; a killed node's lease runs on in its kernel.
 * One clock: promise and lease are both P ticks, the margin for rates is lease.pml's matter. */
#ifndef MAXT
#define MAXT 2      /* terms, at most 3 */
#endif
#ifndef MAXLEN
#define MAXLEN 1    /* entries, at most 4 */
#endif
#ifndef MAXR
#define MAXR 1      /* rounds are 0..MAXR */
#endif
#ifndef NO_PROMISE
#define NO_PROMISE 0
#endif
#ifndef HOLDER_GIVES
#define HOLDER_GIVES 0
#endif
#ifndef NO_LOWER_ID
#define NO_LOWER_ID 0
#endif
#ifndef NO_WAIT
#define NO_WAIT 0
#endif
#if defined(NO_TERM)
#define MARK END(lg[i])
#elif defined(NO_INDEX)
#define MARK (term[i]*8)
#else
#define MARK (term[i]*8 + LEN(lg[i]))
#endif
#ifndef P
#define P 1
#endif
#define SHARED 0
#define HOLDER 1
#define OUT 2
#define FOL 0
#define CAND 1
#define LEAD 2
#define o (1-i)
/* A log is a byte: two bits of term for each entry. */
#define LEN(l) ((l) == 0 -> 0 : ((l) < 4 -> 1 : ((l) < 16 -> 2 : ((l) < 64 -> 3 : 4))))
#define LAST(l) ((l) == 0 -> 0 : (l) >> (2*(LEN(l)-1)))
#define PREFIX(a,b) (((b) & ((1 << (2*LEN(a)))-1)) == (a))
#define END(l) (LAST(l)*8 + LEN(l))
#ifdef NO_REST
#define USES(i) (stance[i] == HOLDER)
#else
#define USES(i) (stance[i] == HOLDER && !rests[i])
#endif
/* With BAD_DISK a holder may be slow to write its stance. Until then the vote supports only its lease. */
#ifdef BAD_DISK
#define WRITTEN(i) (!unwritten[i])
#else
#define WRITTEN(i) true
#endif
#if defined(BAD_DISK) && !defined(NO_WAIT_AT_START)
#define AT_START P
#else
#define AT_START 0
#endif

byte term[2], role[2], lg[2], promise[2], lease[2];
bit voted[2];
byte round[2], stance[2], wait[2];
bit rests[2], unwritten[2];
byte cell[MAXR+1];            /* 0 or 1 + node */
byte saidOut[2];              /* every stance ever reported may arrive at any time */
byte saidEnd[2];              /* a log's end as reported, however long ago */
byte aT[2], aLog[2], aAge[2]; bit aAck[2]; /* append of i under way, or its answer */
byte vT[2], vEnd[2]; bit vYes[2];          /* request for a vote, or its answer */
byte committed, led[2];
#ifdef REACH
bit secondowner = 1;          /* check.sh knows an assertion by its text */
#endif

inline commit(l) {
	assert(PREFIX(l, committed) || PREFIX(committed, l));
	if :: l > committed -> committed = l :: else fi
}
inline follow(t) {
	if :: t > term[i] -> term[i] = t; voted[i] = 0 :: else fi;
	role[i] = FOL;
	/* what can have no effect any more */
	if :: aAck[i] -> aT[i] = 0; aLog[i] = 0; aAge[i] = 0; aAck[i] = 0 :: else fi;
	if :: vYes[i] -> vT[i] = 0; vYes[i] = 0 :: else fi;
	if :: aT[o] && !aAck[o] && aT[o] < term[i] -> aT[o] = 0; aLog[o] = 0; aAge[o] = 0 :: else fi;
	if :: vT[o] && !vYes[o] && vT[o] < term[i] -> vT[o] = 0; vEnd[o] = 0 :: else fi
}
inline win() {
	assert((led[o] & (1 << term[i])) == 0);      /* one leader in a term */
	assert(term[i] < LAST(committed) || PREFIX(committed, lg[i])); /* leader completeness */
	led[i] = led[i] | (1 << term[i]); role[i] = LEAD
}
inline own(t) {
	if :: t > lease[i] -> lease[i] = t :: else fi;
	assert(lease[i] == 0 || PREFIX(committed, lg[i])); /* nobody owns with an old log */
	assert(lease[i] == 0 || lease[o] == 0)       /* P1 */
}
inline take() {
	stance[i] = HOLDER;
#if defined(NO_WRITE_FIRST) || defined(BAD_DISK)
	unwritten[i] = !(saidOut[i] & (1 << round[i]));
#endif
}

active [2] proctype node() {
	byte i = _pid;
end:	do
	/* Raft under the fence */
	:: d_step { role[i] != LEAD && term[i] < MAXT && (NO_PROMISE || promise[i] == 0) ->
		 follow(term[i]+1); voted[i] = 1; role[i] = CAND; vT[i] = term[i]; vEnd[i] = END(lg[i]); vYes[i] = 0 }
	:: d_step { vT[o] && !vYes[o] && promise[i] == 0 && vT[o] >= term[i] ->
		if :: vT[o] > term[i] -> follow(vT[o]) :: else fi;
		if :: !voted[i] && vEnd[o] >= END(lg[i]) -> voted[i] = 1; lease[i] = 0; vYes[o] = 1; vEnd[o] = 0
		   :: else -> vT[o] = 0; vEnd[o] = 0 fi }
	:: d_step { role[i] == CAND && vYes[i] && vT[i] == term[i] -> vT[i] = 0; vYes[i] = 0; win() }
	:: d_step { role[i] == LEAD && LEN(lg[i]) < MAXLEN -> lg[i] = lg[i] | (term[i] << (2*LEN(lg[i]))) }
	:: d_step { role[i] == LEAD -> aT[i] = term[i]; aLog[i] = lg[i]; aAge[i] = 0; aAck[i] = 0 }
	:: d_step { aT[o] && !aAck[o] && aT[o] >= term[i] ->
		follow(aT[o]); promise[i] = P; aAck[o] = 1;
		if :: !PREFIX(aLog[o], lg[i]) -> lg[i] = aLog[o] :: else fi }
	:: d_step { aAck[i] && role[i] == LEAD && aT[i] == term[i] ->
		if :: LAST(aLog[i]) == term[i] -> commit(aLog[i]) :: else fi;
		own(P - aAge[i]); aT[i] = 0; aLog[i] = 0; aAge[i] = 0; aAck[i] = 0 }
	:: d_step { role[i] == LEAD -> follow(0) }
	/* the third voter */
	:: d_step { USES(i) && WRITTEN(i) && role[i] == CAND -> win() }
	:: d_step { USES(i) && role[i] == LEAD -> own(P) }
	:: d_step { USES(i) && WRITTEN(i) && role[i] == LEAD && LAST(lg[i]) == term[i] -> commit(lg[i]) }
#ifdef BAD_DISK
	:: d_step { unwritten[i] -> unwritten[i] = 0 }
#endif
	/* claim */
	/* A create may land at any time, whatever its sender has done since: a cell is decided when it is first read. */
	:: d_step { stance[i] == SHARED && !cell[round[i]] -> cell[round[i]] = 1 + i }
	:: d_step { stance[i] == SHARED && !cell[round[i]] && round[o] >= round[i] -> cell[round[i]] = 1 + o }
	:: d_step { stance[i] == SHARED && cell[round[i]] == 1 + i -> take() }
	:: d_step { stance[i] == SHARED && wait[i] == 0 && cell[round[i]] == 1 + o -> stance[i] = OUT; saidOut[i] = saidOut[i] | (1 << round[i]) }
#ifdef NO_ROUND_OF_ANSWER
	:: d_step { stance[i] == SHARED && round[i] > 0 && cell[round[i]-1] == 1 + i -> take() }
#endif
#ifdef NO_OUT_IS_FINAL
	:: d_step { stance[i] == OUT && cell[round[i]] == 1 + i -> take() }
#endif
#ifdef CELL_LOST
	:: d_step { cell[round[i]] -> cell[round[i]] = 0 }
#endif
	/* give */
	:: d_step { stance[i] == SHARED && wait[i] == 0 || HOLDER_GIVES && stance[i] == HOLDER ->
		stance[i] = OUT; saidOut[i] = saidOut[i] | (1 << round[i]);
#ifdef NO_OUT_ON_DISK
		unwritten[i] = 1
#endif
		}
	:: d_step { (saidOut[o] & (1 << round[i])) && (stance[i] == SHARED || stance[i] == OUT && (NO_LOWER_ID || i == 0)) -> take() }
	/* return */
	:: d_step { stance[o] == HOLDER && round[o] < MAXR && saidEnd[i] != END(lg[i]) -> saidEnd[i] = END(lg[i]) }
	:: d_step { stance[i] == HOLDER && !rests[i] && round[i] < MAXR -> rests[i] = 1; wait[i] = P }
	:: d_step { rests[i] -> rests[i] = 0; wait[i] = 0 }
	:: d_step { stance[i] == HOLDER && rests[i] && (NO_WAIT || wait[i] == 0) && saidEnd[o] >= MARK ->
		round[i]++; stance[i] = SHARED; rests[i] = 0; wait[i] = 0; saidEnd[o] = 0; unwritten[i] = 0 }
	:: d_step { round[o] > round[i] -> round[i]++; stance[i] = SHARED; rests[i] = 0; wait[i] = 0; unwritten[i] = 0;
		saidOut[0] = saidOut[0] & ~(1 << (round[i]-1)); saidOut[1] = saidOut[1] & ~(1 << (round[i]-1));
#if !defined(NO_ROUND_OF_ANSWER) && !defined(REACH)
		cell[round[i]-1] = 0 /* nobody reads it again */
#endif
		}
	/* restart */
	:: d_step { true -> follow(0); promise[i] = P; rests[i] = 0; wait[i] = 0;
		if :: unwritten[i] -> stance[i] = SHARED; unwritten[i] = 0 :: else fi;
		wait[i] = (stance[i] == SHARED -> AT_START : 0) }
	/* time */
	:: d_step { i == 0 ->
#define DOWN(x) x = (x > 0 -> x - 1 : 0)
#define AGE(k) aAge[k] = (aT[k] && aAge[k] < P -> aAge[k] + 1 : aAge[k])
		DOWN(promise[0]); DOWN(promise[1]); DOWN(lease[0]); DOWN(lease[1]); DOWN(wait[0]); DOWN(wait[1]); AGE(0); AGE(1) }
#ifdef REACH /* not vacuous: each node has committed alone, in successive rounds */
	:: d_step { cell[0] == 1 + o && round[i] == 1 && USES(i) && lease[i] > 0 && LEN(committed) == 2 && LAST(committed) == term[i] && (led[o] & (1 << (committed & 3))) -> assert(!secondowner) }
#endif
	od
}
