/* Two nodes under tiebreak routed, and a provider that obeys the last request. The link between the nodes
 * fails and returns at any moment, and each daemon may restart. A hook's request arrives at any later time,
 * unless its daemon restarts first. A lease without the peer gives no vote, so pair.pml covers the logs. */
#define o (1-i)
#ifdef NO_WAIT_FOR_HOOKS
#define ENDED true
#else
#define ENDED !pending[i]
#endif

bit linked = 1;
bit up[2] = 1;
bit owns[2];
bit backed[2];   /* the peer supports its lease */
bit pending[2];  /* its master hook runs */
bit doubt[2];
bit delivers;    /* the node of the last request */
#ifdef REACH
bit secondowner = 1;
#endif

#define HEAR (linked && up[0] && up[1])

inline claim() {
	owns[i] = 1; pending[i] = 1;
#ifndef NO_DOUBT_OF_A_CLAIM
	doubt[i] = 1
#endif
}

init {
	owns[0] = 1; backed[0] = 1;
	atomic { run node(0); run node(1) }
}

#ifdef NO_YIELD
#define CAN_YIELD false
#else
#define CAN_YIELD (owns[0] && owns[1])
#endif
/* No rule has anything left to do. */
#define SETTLED (HEAR && !CAN_YIELD && (owns[0] || owns[1]) && !pending[0] && !pending[1] && \
	(owns[0] || !doubt[0]) && (owns[1] || !doubt[1]))

proctype node(byte i) {
end:	do
	/* A silent peer counts as dead. */
	:: d_step { up[i] && !HEAR && !owns[i] -> backed[0] = 0; backed[1] = 0; claim(); doubt[i] = 1; doubt[o] = doubt[o] || owns[o] }
	:: d_step { up[i] && !HEAR && owns[i] -> backed[i] = 0; doubt[i] = 1 }
	/* Of two owners either may yield: the stand-in when it is told, or the leader. */
	:: d_step { HEAR && CAN_YIELD -> owns[i] = 0; backed[i] = 0 }
	:: d_step { HEAR && owns[i] && !owns[o] -> backed[i] = 1 }
	/* An election, or a hand-over. */
	:: d_step { HEAR && !owns[i] -> owns[o] = 0; backed[o] = 0; backed[i] = 1; claim() }
	:: d_step { pending[i] -> pending[i] = 0; delivers = i }
	:: d_step { owns[i] && backed[i] && !pending[i] -> doubt[i] = 0 }
	:: d_step { HEAR && doubt[i] && !owns[i] && ENDED -> doubt[i] = 0;
#ifndef NO_REPETITION
		if :: owns[o] -> pending[o] = 1; doubt[o] = 1 :: else fi
#endif
		}
	/* faults */
	:: d_step { i == 0 -> linked = 1 - linked }
	:: d_step { up[i] -> up[i] = 0; owns[i] = 0; backed[i] = 0; pending[i] = 0;
#ifdef NO_DOUBT_ON_DISK
		doubt[i] = 0
#endif
		}
	:: d_step { !up[i] -> up[i] = 1 }
	:: d_step { SETTLED && owns[i] -> assert(!owns[o] && delivers == i) }
#ifdef REACH /* not vacuous: the pair settles on the other node */
	:: d_step { SETTLED && i == 1 && owns[1] -> assert(!secondowner) }
#endif
	od
}
