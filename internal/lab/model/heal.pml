/* The end of a split under tiebreak routed. Both nodes own, and count the seconds in which clients reach them. Clients
 * keep arriving at either node, and each claim may be out of date when it is read. Node 0 is the incumbent. */
#define o (1-i)
#define MAX 3

bit owns[2] = 1;
byte reached[2];
bit counts[2];    /* a node of 1.1.0 does not */
bit leader;
bit sent[2];      /* a claim of that node is under way, */
byte wire[2];     /* with this count */
bit heard[2];     /* the peer has a claim of that node, */
byte claimed[2];  /* with this count */
#ifdef REACH
bit standinowner = 1;
#endif

#define BOTH (counts[0] && counts[1])
#ifdef NO_COUNT
#define COMPARES false
#else
#ifdef NO_COUNT_OF_BOTH
#define COMPARES counts[i]
#else
#define COMPARES BOTH
#endif
#endif
#define LOSES (COMPARES && reached[i] != claimed[o] -> reached[i] < claimed[o] : i == 1)
#ifdef NO_INSISTING
#define INSISTS (i == 0)
#else
#define INSISTS (i == 0 || reached[i] > 0)
#endif

/* A node yields only to a peer that stays, and that clients have reached at least as long. */
inline yield() {
	assert(owns[o] && (!BOTH || reached[i] <= reached[o]));
	owns[i] = 0
}

init {
	atomic {
		if :: counts[0] = 1 :: skip fi;
		if :: counts[1] = 1 :: skip fi;
		if :: leader = 1 :: skip fi;
		run node(0); run node(1)
	}
}

proctype node(byte i) {
end:	do
	:: d_step { owns[i] && counts[i] && reached[i] < MAX -> reached[i]++ }
#ifdef NO_RISING_COUNT
	:: d_step { owns[i] && reached[i] > 0 -> reached[i]-- }
#endif
	:: d_step { owns[i] && !sent[i] -> sent[i] = 1; wire[i] = reached[i] }
	:: d_step { sent[i] -> sent[i] = 0; heard[i] = 1; claimed[i] = wire[i] }
	:: d_step { owns[i] && heard[o] && LOSES -> yield() }
	/* A leader sees a stand-in's marked replies before any claim. */
	:: d_step { owns[0] && owns[1] && leader == i && !INSISTS -> yield() }
	/* With fresh claims, one of two owners must yield. */
	:: d_step { i == 0 && owns[0] && owns[1] && heard[0] && heard[1] && claimed[0] == reached[0] && claimed[1] == reached[1] ->
		bit stays = !LOSES;
		i = 1; assert(!stays || LOSES); i = 0; stays = 0 }
#ifdef REACH /* not vacuous: the stand-in can stay */
	:: d_step { i == 1 && owns[1] && !owns[0] -> assert(!standinowner) }
#endif
	od
}
