/*
 * How an address gets from one ownership group to another: cluster/state/groups.go,
 * cluster/groups.go and internal/owner. At no instant do two nodes answer for it. README.md
 * says what is modelled and why that is faithful; check.sh runs it. Each rule has a macro
 * that takes it away.
 *
 * That a group has one leader with a lease at a time is what lease.pml shows, and is taken
 * for granted here. There are two groups, two nodes and one address. One process takes any
 * step that is possible; a step may come at any later time, or never.
 */

#ifndef CHANGES
#define CHANGES 3	/* that operators make */
#endif
#define NONE 2		/* no group */

/* The state of the default group, as far as it is about the address. */
typedef View {
	unsigned version : 3;
	unsigned want : 2;	/* the group that operators want it in */
	unsigned holder : 2;	/* the group that may own it */
	unsigned leaving : 3	/* since which version it is to give it away, or 0 */
}

/* A group: its log, and its leader with the loop of the owner there. */
typedef Group {
	unsigned born : 3;	/* the version of the state that made it */
	unsigned version : 3;	/* of the newest list in its log */
	bool listed;		/* the address is on it */

	bool leader;		/* whose lease runs */
	bool turn;		/* the loop has read a list and acts next, */
	bool read;		/* the address was on it, */
	bool newest;		/* and no newer one was committed since */
	bool follows;		/* what it has done last was by the newest list */
	bool gate;		/* the kernel answers for what is up */
	bool wants;		/* the address is to be up */
	bool up[2];		/* it is, on each node */
#ifdef NO_LEASE_FIRST
	bool early;		/* who does not lead has read a list, */
	bool earlier;		/* and the address was on it */
#endif
#ifdef ID_REUSED
	bool old[2]		/* a node has the log of an earlier group of that ID */
#endif
}

View d;			/* what is committed */
View knows[2];		/* what each node has applied of it */
Group g[2];
unsigned changes : 3;
bool said;		/* the holder's word that it is done is on its way */
#ifdef REACH		/* the address gets to the other group, and back */
bool owner;		/* group 1 has had it */
#endif

#define ANSWERS(k, i) (g[k].leader == i && g[k].gate && g[k].up[i])

inline exclusive() {
#ifdef REACH
	if
	:: ANSWERS(1, 0) || ANSWERS(1, 1) -> owner = 1
	:: owner && (ANSWERS(0, 0) || ANSWERS(0, 1)) -> assert(!owner)
	:: else
	fi
#else
	assert(!((ANSWERS(0, 0) || ANSWERS(1, 0)) && (ANSWERS(0, 1) || ANSWERS(1, 1))))
#endif
}

/* ---- the default group's log ---- */

/* State.ListOf: whether the address is on a group's list, by a state. */
#ifdef NO_HOLDER
#define LISTED(st, k) (st.want == k)
#else
#define LISTED(st, k) (st.want == k && st.holder == k)
#endif

inline no_turn(k) { g[k].turn = 0; g[k].read = 0; g[k].newest = 0 }

/* A node that was away may have the log of a group that had the same ID. */
#ifdef ID_REUSED
#define OLD_LOGS(k) g[k].old[0] = (g[k].born > 0); g[k].old[1] = (g[k].born > 0)
#else
#define OLD_LOGS(k) skip
#endif

/* State.makeGroups. A group that nobody wants and that holds nothing has ended. */
inline begin(k) {
	if
	:: d.want != k && d.holder != k ->
		OLD_LOGS(k);
		g[k].born = d.version; g[k].version = 0; g[k].listed = 0;
		g[k].gate = 0; g[k].wants = 0; g[k].up[0] = 0; g[k].up[1] = 0; g[k].follows = 0;
		no_turn(k)
	:: else
	fi
}

/* A word is about what was given away up to a version: not about what leaves later. */
#ifdef NO_VERSION
#define STAYS skip
#else
#define STAYS said = 0
#endif

/* State.regroup */
#define CHANGE(w, BEGIN) :: d_step { changes < CHANGES && d.want != w -> \
	changes++; d.version++; \
	BEGIN; \
	d.want = w; \
	if \
	:: d.holder == NONE -> d.holder = w \
	:: d.holder != NONE && d.holder == w -> d.leaving = 0; STAYS \
	:: d.holder != NONE && d.holder != w && d.leaving == 0 -> d.leaving = d.version \
	:: else \
	fi }

/* State.free */
#define FREE :: d_step { said && d.leaving > 0 -> said = 0; d.version++; d.holder = d.want; d.leaving = 0 }

#define KNOWS(i, v, w, h, l) knows[i].version = v; knows[i].want = w; knows[i].holder = h; knows[i].leaving = l

#define LEARN(i) :: d_step { knows[i].version != d.version -> KNOWS(i, d.version, d.want, d.holder, d.leaving) }

/* A process that starts leads nothing, and has the state of an old snapshot. */
#define RESTART(i) :: d_step { knows[i].version > 1 && g[0].leader != i && g[1].leader != i -> KNOWS(i, 1, 0, 0, 0) }

/* ---- the log of group k, and its leader i ---- */

#ifdef NO_NEWER_LIST
#define NEWER(k, i) (knows[i].version != g[k].version)
#else
#define NEWER(k, i) (knows[i].version > g[k].version)
#endif
/* A state of before the group does not name it. */
#ifdef ID_REUSED
#define NAMED(k, i) true
#else
#define NAMED(k, i) (knows[i].version >= g[k].born)
#endif

/* Group.FollowList */
#define LIST(k, i) :: d_step { g[k].leader == i && NEWER(k, i) && NAMED(k, i) -> \
	g[k].version = knows[i].version; g[k].listed = LISTED(knows[i], k); \
	g[k].follows = 0; g[k].newest = 0 }

/* The lease of before has ended, but what its owner was about to put up may be up beneath
   the gate that is shut. Whoever leads has applied what was committed. */
#define ELECT(k, i) :: d_step { \
	if \
	:: g[k].wants -> g[k].up[g[k].leader] = 1 \
	:: else \
	fi; \
	g[k].leader = i; g[k].gate = 0; g[k].wants = 0; g[k].follows = 0; no_turn(k); \
	OLD_LOG(k, i); EARLIER(k) }

#ifdef ID_REUSED
#define OLD_LOG(k, i) if \
	:: g[k].old[i] -> g[k].old[i] = 0; g[k].version = 1; g[k].listed = 1 \
	:: else \
	fi
#else
#define OLD_LOG(k, i) skip
#endif

/* ---- the owner's loop: first the lease, then the list, then the kernel ---- */

#ifdef NO_OWN_LIST
#define ON_LIST(k, i) LISTED(knows[i], k)
#else
#define ON_LIST(k, i) g[k].listed
#endif

#ifdef NO_LEASE_FIRST
#define READ_EARLIER(k) :: d_step { !g[k].early -> g[k].early = 1; g[k].earlier = g[k].listed }
#define EARLIER(k) if \
	:: g[k].early -> g[k].early = 0; g[k].turn = 1; g[k].read = g[k].earlier; g[k].earlier = 0 \
	:: else \
	fi
#else
#define READ_EARLIER(k)
#define EARLIER(k) skip
#endif

/* owner.strayOf: what is up from a list of before would answer with the gate. */
#ifdef NO_STRAYS_FIRST
#define STRAY(k, i) false
#else
#define STRAY(k, i) (!g[k].gate && g[k].up[i] && !g[k].read)
#endif

#define TURN(k, i) \
	:: d_step { g[k].leader == i && !g[k].turn -> g[k].turn = 1; g[k].read = ON_LIST(k, i); g[k].newest = 1 } \
	:: d_step { g[k].leader == i && g[k].turn && !STRAY(k, i) -> \
		g[k].gate = 1; g[k].wants = g[k].read; \
		g[k].follows = g[k].newest; no_turn(k); exclusive() } \
	:: d_step { g[k].leader == i && g[k].turn -> /* it is not fit to own */ \
		g[k].gate = 0; g[k].wants = 0; \
		g[k].follows = g[k].newest; no_turn(k) }

/* vip.Holding: the address comes and goes a while after it was asked for. */
#define KEEP(k, i) \
	:: d_step { g[k].leader == i && g[k].wants && !g[k].up[i] -> g[k].up[i] = 1; exclusive() } \
	:: d_step { !(g[k].leader == i && g[k].wants) && g[k].up[i] -> g[k].up[i] = 0 }

/* ---- the word that the group is done: State.DoneUpTo, Daemon.released ---- */

#ifdef NO_MORE_THAN_KNOWN
#define UP_TO(k, i) g[k].version
#else
#define UP_TO(k, i) (g[k].version < knows[i].version -> g[k].version : knows[i].version)
#endif
#ifdef NO_TURNED
#define TURNED(k) true
#else
#define TURNED(k) g[k].follows
#endif
/* There may be other addresses that it gives away: it looks for those that it knows of. */
#ifdef NO_OWNERS_WORD
#define GONE(k, i) true
#else
#define GONE(k, i) (knows[i].holder != k || knows[i].leaving == 0 || !g[k].up[i])
#endif

#define SAY(k, i) :: d_step { !said && g[k].leader == i && d.holder == k && d.leaving > 0 && d.leaving <= UP_TO(k, i) && \
	NAMED(k, i) && TURNED(k) && GONE(k, i) -> said = 1 }

#define GROUPS(X) X(0) X(1)
#define SEATS(X) X(0, 0) X(0, 1) X(1, 0) X(1, 1)

active proctype all() {
	d_step {
		/* Group 0 has the address; group 1 does not exist. */
		d.version = 1;
		KNOWS(0, 1, 0, 0, 0); KNOWS(1, 1, 0, 0, 0);
		g[0].version = 1; g[0].listed = 1; g[0].born = 1
	}
	do
	CHANGE(0, begin(0)) CHANGE(1, begin(1)) CHANGE(NONE, skip)
	FREE
	LEARN(0) LEARN(1)
	RESTART(0) RESTART(1)
	GROUPS(READ_EARLIER)
	SEATS(LIST)
	SEATS(ELECT)
	SEATS(TURN)
	SEATS(KEEP)
	SEATS(SAY)
	od
}
