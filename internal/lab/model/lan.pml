/* Two nodes under tiebreak lan, whose heartbeats do not arrive. Node 0 starts with a lease from the
 * voters. Each node may be cut off from the LAN, and may stop at any moment, while its lease runs
 * on in its kernel. The gateway answers or not. Two nodes that are not cut off hear each
 * other's advertisements. An operator may declare a node gone for good. Probes are left out: they can only delay a takeover. */
#define H 4         /* the timeout, in ticks */
#ifdef LEASE_NOT_SHORTER
#define L (H + 1)
#else
#define L 3         /* a lease */
#endif
#ifdef NO_FIRST_COME
#define FIRST_COME 0
#else
#define FIRST_COME 1
#endif
#ifdef NO_OPERATORS_WORD
#define GONE true
#else
#define GONE gone[o]
#endif
#ifdef NO_SILENCE_FIRST
#define SILENT true
#else
#define SILENT (linked[i] && wait[i] == 0)
#endif
#define IDLE 0
#define TAKING 1
#define SERVING 2
#define o (1-i)

bit linked[2] = 1;
byte lease[2], wait[2];
byte question[2];   /* what a lease from the last answered question would have left */
byte acked[2];      /* the same for the last advertisement that the peer has acknowledged */
byte stance[2];
bit announced[2];   /* it has advertised TAKING for a tick */
bit rival[2];       /* the peer's newest advertisement wants the group */
bit gone[2];        /* its daemon has ended for good */
byte fresh[2];      /* how long a new process still says nothing of the group */
byte orphan[2];     /* the lease of its predecessor */
bit dismisser[2];   /* it has dismissed its peer, and the third voter supports its lease */
#ifdef REACH
bit secondowner = 1;
#endif

/* An advertisement is heard, and acknowledged, in the step in which it is sent. */
inline advertise() {
	if
	:: linked[i] && linked[o] ->
		rival[o] = (stance[i] != IDLE); rival[i] = (stance[o] != IDLE);
#ifndef NO_WAIT_AFTER_ADVERT
		if :: stance[i] == SERVING || stance[i] == TAKING && (i == 0 || FIRST_COME && stance[o] == IDLE) ->
			wait[o] = H;
			if :: stance[o] == TAKING -> stance[o] = IDLE; announced[o] = 0 :: else fi
		   :: else fi;
#endif
		/* the reply */
		if :: stance[i] == TAKING && (stance[o] == SERVING || stance[o] == TAKING && o == 0) -> wait[i] = H; stance[i] = IDLE; announced[i] = 0
		   :: else fi;
#ifndef NO_LEASE_ENDED
		if :: stance[i] == IDLE -> wait[o] = 0 :: else fi;
#else
		wait[o] = 0;
#endif
		if :: !rival[i] -> acked[i] = L :: else fi
	:: else
	fi
}
inline own(t) {
	if :: t > lease[i] -> lease[i] = t :: else fi;
	assert(lease[o] == 0 && orphan[o] == 0)   /* P1 */
}
#define EVIDENCE (question[i] > 0 || acked[i] > 0)

init {
	lease[0] = L; stance[0] = SERVING; wait[1] = H;
	atomic { run node(0); run node(1) }
}

proctype node(byte i) {
end:	do
	:: d_step { true -> advertise() }
	:: d_step { linked[i] ->   /* the gateway answers */
#ifndef NO_ADVERT_FIRST
		advertise();
#endif
		question[i] = L }
	:: d_step { lease[i] > 0 && EVIDENCE -> own(question[i]); own(acked[i]) }   /* optional, which covers leavesUnheard */
#ifdef NO_EVIDENCE /* as without an arbiter, or once the peer counts as gone */
	:: d_step { lease[i] > 0 -> advertise(); own(L) }
#endif
#ifdef TEST_IS_EVIDENCE /* the advertisement of a test lists no group, so the peer does not wait after it */
	:: d_step { linked[i] && linked[o] -> acked[i] = L }
#endif
#ifdef NO_RUNNING_LEASE
	:: d_step { EVIDENCE -> stance[i] = SERVING; own(question[i]); own(acked[i]) }
#endif
	:: d_step { lease[i] > 0 -> lease[i] = 0; stance[i] = IDLE }   /* it yields */
	/* Assumed: a node is not cut off between its evidence and its first advertisement of a takeover. */
	:: d_step { linked[i] && stance[i] == IDLE && wait[i] == 0 && EVIDENCE -> stance[i] = TAKING; advertise() }
	:: d_step { stance[i] == TAKING && announced[i] && wait[i] == 0 && EVIDENCE ->
		stance[i] = SERVING; announced[i] = 0; own(question[i]); own(acked[i]); advertise() }
	/* The operator ends the guess. */
	:: d_step { !gone[i] && GONE && SILENT -> dismisser[i] = 1 }
	:: d_step { dismisser[i] && !gone[i] -> stance[i] = SERVING; own(L); advertise() }
	/* faults */
	:: d_step { !gone[i] -> gone[i] = 1; linked[i] = 0; question[i] = 0; acked[i] = 0 }
	:: d_step { linked[i] -> linked[i] = 0 }
	/* The daemon restarts, and waits for at least a timeout. */
	:: d_step { i == 0 && !gone[i] && !dismisser[i] && lease[i] > orphan[i] ->
		orphan[i] = lease[i]; lease[i] = 0; stance[i] = IDLE; linked[i] = 0; question[i] = 0; acked[i] = 0;
#ifndef NO_WAIT_AFTER_START
		fresh[i] = H
#endif
		}
	/* A node that was cut off notices it by a question without an answer, and starts its wait again. */
	:: d_step { !linked[i] && !gone[i] && fresh[i] == 0 -> linked[i] = 1;
		if :: stance[i] == TAKING -> stance[i] = IDLE; announced[i] = 0 :: else fi;
#ifndef NO_WAIT_AFTER_CUT
		wait[i] = H
#endif
		}
	:: d_step { i == 0 ->
#define DOWN(x) x = (x > 0 -> x - 1 : 0)
#define TICK(k) DOWN(lease[k]); DOWN(wait[k]); DOWN(question[k]); DOWN(acked[k]); DOWN(fresh[k]); DOWN(orphan[k]); \
		announced[k] = (stance[k] == TAKING); \
		stance[k] = (stance[k] == SERVING && lease[k] == 0 -> IDLE : stance[k])
		TICK(0); TICK(1) }
#ifdef REACH /* not vacuous: the standby takes over */
	:: d_step { i == 1 && lease[1] > 0 -> assert(!secondowner) }
#endif
	od
}
