/* SPDX-License-Identifier: Apache-2.0 */
/* internal.h: what the files of the engine share. One engine is one thread's; see engine.h.
 *
 * Happy path of a change: gb_engine_set or a DELTAS frame changes the map (push.c: engine_changed
 * marks each link), gb_engine_flush feeds the links (feed.c) and turns their buffers into effects.
 * Everything that push misses is found by heartbeats and exchanges (gossip.c) and pulled (pull.c).
 *
 * When something fails: a peer that breaks the protocol or an allocation that fails closes the link
 * it happened on, nothing else; what that link knew is forgotten, and anti-entropy repairs. */
#ifndef GB_ENGINE_INTERNAL_H
#define GB_ENGINE_INTERNAL_H

#include <goferbroke/engine.h>

#include "engine/flow.h"
#include "platform/alloc.h"
#include "platform/assert.h"
#include "platform/hash.h"
#include "platform/limits.h"
#include "platform/list.h"
#include "platform/rng.h"
#include "state/map.h"

#define GB_NO_TIME UINT64_MAX
#define GB_LANES_ALL ((uint8_t)((1u << GB_LANE_COUNT) - 1u))
#define GB_LANE_BIT(lane) ((uint8_t)(1u << (lane)))

/* ---- Constants of time and size, each with its reason ---------------------------------------- */

#define ENGINE_MS UINT64_C(1000)
#define ENGINE_S UINT64_C(1000000)
/* A peer that asks for heartbeats in time again, so often, is left to do so alone. */
#define ENGINE_ASKED_IN_TIME 3u
/* Rings along which everybody's news are pushed at first. */
#define ENGINE_TRUNK_RINGS 2u
/* I-HAVEs are batched this long: a fifth of the time in which a lost feed must be caught up. */
#define ENGINE_I_HAVE_DELAY (20 * ENGINE_MS)
/* A lazy receiver waits this long for the eager copy: some hops of a LAN. */
#define ENGINE_GRAFT_DELAY (10 * ENGINE_MS)
/* Where turns come late it waits longer, up to this. */
#define ENGINE_GRAFT_LATE_MAX ENGINE_S
/* A gap is asked about once per this time and participant: answers are under way meanwhile. */
#define ENGINE_GAP_PAUSE (100 * ENGINE_MS)
/* One exchange with a uniformly random member: keeps the cluster whole whatever the rings say. */
#define ENGINE_RANDOM_INTERVAL (30 * ENGINE_S)
#define ENGINE_TICK_MAX (60 * ENGINE_S)
/* Ticks begin at one of so many moments of their interval: engines that share a clock, as those of
 * one loop do, are awake together. */
#define ENGINE_TICK_PHASES 8u
/* Dead members and seeds are dialled one each this long, so that a healed partition re-merges. */
#define ENGINE_REVIVE_INTERVAL (10 * ENGINE_S)
/* An address that is not ours is taken for ourselves after so many such answers. */
#define ENGINE_SELF_ANSWERS 4u
/* A seed that is a name, or an address that its node does not tell, is dialled so seldom while the
 * member lives that answered there. */
#define ENGINE_SEED_REVISIT (120 * ENGINE_S)
/* Who died is dialled more often for so long: it may have been started again. */
#define ENGINE_FRESH_DEATH (60 * ENGINE_S)
/* A link outside the rings is closed by its dialler after this grace. */
#define ENGINE_UNWANTED_GRACE (30 * ENGINE_S)
/* One of a short life whose place on the rings another has taken: time for the other end to hear
 * of that one too. */
#define ENGINE_DISPLACED_GRACE (500 * ENGINE_MS)
/* Links to seeds, once there are ENGINE_SETTLED_LINKS of the rings: others want their places. */
#define ENGINE_SEED_GRACE (2 * ENGINE_S)
#define ENGINE_SETTLED_LINKS 2
/* A link dialled for one exchange is closed after this at the latest. */
#define ENGINE_VISIT_MAX (5 * ENGINE_S)
/* The side that is expected to be dialled waits this long before it dials itself. */
#define ENGINE_DIAL_PATIENCE (500 * ENGINE_MS)
#define ENGINE_DIAL_BACKOFF_MIN (200 * ENGINE_MS)
#define ENGINE_DIAL_BACKOFF_MAX (10 * ENGINE_S)
#define ENGINE_LEAVE_BOUND (2 * ENGINE_S)
#define ENGINE_DUPLICATE_BOUND (2 * ENGINE_S)
/* An exchange that got no answer is over after this. */
#define ENGINE_EXCHANGE_BOUND (5 * ENGINE_S)
/* Feeding a link stops when its window is handed out and not yet sent: what leaves in about this
 * time, since heartbeats wait behind it. */
#define ENGINE_WINDOW_TIME (200 * ENGINE_MS)
#define ENGINE_WINDOW_MIN ((size_t)16 * 1024)
#define ENGINE_WINDOW_MAX ((size_t)512 * 1024)
/* Participants a bucket holds on average when fingerprints are compared. */
#define ENGINE_BUCKET_LOAD 16u
/* Refused for a bound: asked for again after this. */
#define ENGINE_REFUSED_PAUSE (60 * ENGINE_S)
#define ENGINE_ACTIVITY_PAUSE (200 * ENGINE_MS)
/* A process that is being torn down accepts until its listener goes: a probe whose connection ends
 * without a word is dialled again after this, so often. */
#define ENGINE_PROBE_REDIAL_PAUSE (20 * ENGINE_MS)
#define ENGINE_PROBE_REDIALS_MAX 8u
/* A link that lived shorter than this is no reason to dial again at once. */
#define ENGINE_STABLE_AGE ENGINE_S
/* Who joins within that time of those that found each other begins the cluster with them. */
#define ENGINE_FOUNDING_TIME ENGINE_S
/* Where the map is full such a part of it makes room at a time, of those who have departed. */
#define ENGINE_GIVING_WAY_PART 256u
/* Without a detector a verdict counts after this: who was cut off has buried others, and when it is
 * back that is heard a moment before it is refuted. */
#define ENGINE_VERDICT_AGE (2 * ENGINE_S)
/* So many dials in a row must time out first: one may by chance where packets are lost. In the time
 * of one; the last has half of that. */
#define ENGINE_VERDICT_DIALS 4u
/* A later life comes with its record, or a moment before it. */
#define ENGINE_RECORD_PATIENCE (10 * ENGINE_S)
/* A name that was mentioned and of which nothing came gives way to others after this. */
#define ENGINE_UNHEARD_AGE (60 * ENGINE_S)
/* News that the owner brings so soon after a relay could as well have come from the owner. */
#define ENGINE_OWNER_LATE_MS 10u
/* Whose last news are not older than that are about to have more. */
#define ENGINE_FLOWING_MS 1000u
/* Graves last for twice the retention, and this: who missed an end, and hears of that life from
 * another who did, holds it for as long as it suspects it and for the retention. */
#define ENGINE_GRAVE_MORE (60 * ENGINE_S)
/* An accusation of a former life stands so long after the later one has come. Taken back at once it
 * would reach others before they hear of the later life, and mean that the former one is back. */
#define ENGINE_RETRACT_PAUSE (2 * ENGINE_S)
/* Between refutations, or a quarter of the heartbeat interval if that is less. Each is news to the
 * whole cluster, and sick accusers ask for one each; those who are well wait for a second. */
#define ENGINE_REFUTE_PAUSE (500 * ENGINE_MS)
/* Asked again after this whether a later life of ours answers. */
#define ENGINE_CONFLICT_PAUSE (2 * ENGINE_S)
/* Bytes that chatter may put off the judgement that a pull has stalled: so many times the stall. */
#define ENGINE_STALL_PATIENCE 9u
/* Generations and incarnations above it are refused: one more must always be possible. */
#define ENGINE_LIFE_MAX GB_GENERATION_MAX
/* So must many more, whoever claims what. Third parties may tell of a life whose generation lies so
 * far above the one known of that name, or our own (139 years, as they are milliseconds), and of a
 * life that came a moment ago, of one as far as this above it (49 days). The node itself goes four
 * times as far: it gets past whatever was claimed. */
#define ENGINE_GENERATION_LEAP_MAX (UINT64_C(1) << 42)
#define ENGINE_GENERATION_STEP_MAX (UINT64_C(1) << 32)
#define ENGINE_LEAP_PAUSE (60 * ENGINE_S)
/* An incarnation that somebody else tells of lies at most so far above the one known. */
#define ENGINE_INCARNATION_LEAP_MAX (UINT64_C(1) << 32)
/* Effects whose memory stays between batches. */
#define ENGINE_EFFECTS_KEPT 4096u
/* Events with up to so many bytes of names have one size, and so many of them are used again: those
 * of a turn with heartbeats. */
#define ENGINE_EVENT_BYTES 64u
#define ENGINE_EVENTS_KEPT 4u
/* What there was no memory for is tried again after this. */
#define ENGINE_RETRY (10 * ENGINE_MS)
/* Durations of settings lie between a millisecond and a hundred years: no timer spins, and no sum
 * of one and a clock overflows. */
#define ENGINE_TIME_MAX (UINT64_C(36525) * 86400 * ENGINE_S)
/* The node record with all its addresses fits a value, and a node can always say that it is there.
 */
#define ENGINE_VALUE_SIZE_MIN 4096u
#define ENGINE_KEY_COUNT_MIN 8u
/* One flush looks again where closing a link gave cause, this often at most. */
#define ENGINE_FLUSH_PASSES 8u
/* Names, news and requests go so many to a frame, from the stack. */
#define ENGINE_LIST_ENTRIES 64u
#define ENGINE_BUFFERS_KEPT 16u
/* Slots that are drawn for a random visit before all are looked at. */
#define ENGINE_LOTS_MAX 32u
/* Links are looked at in each round until so many rounds after something larger than heartbeats
 * came or went, or waited: then they have given back what they need no more. */
#define ENGINE_BUSY_ROUNDS 3u
#define ENGINE_BUSY_BYTES 256u
/* Memory of what is over: a link that was quiet for a round keeps less than this of each kind. */
#define ENGINE_QUIET_KEPT ((size_t)1024)
#define ENGINE_QUIET_BUFFERS 2u
/* Larger buffers are kept for the next message once so much has gone out in them without a quiet
 * round. After a mere burst each link would hold one, and leave a gap in the heap later. */
#define ENGINE_STREAM_BYTES ((uint64_t)512 * 1024)

/* ---- Peers: what the engine knows of a participant beside its deltas --------------------------
 */

struct gb_link;

typedef struct gb_pull_state {
    uint64_t link;            /* asked there and not yet complete; 0: nothing outstanding */
    uint64_t gap_link;        /* a push with a gap came there meanwhile; 0: none */
    gb_time_us refused_until; /* what came was over a bound of ours: not asked before */
    bool is_unasked;          /* `link` began a reset by itself, and may end it without a word */
} gb_pull_state;

/* One for each participant: what few of them have stands apart. */
typedef struct gb_peer {
    uint64_t generation;
    uint64_t instance; /* 0: not known yet */
    uint64_t incarnation;
    gb_address *addresses;    /* where they are not those of its record: one allocation, slices
                                 inside; see peer_addresses */
    gb_pull_state *pulls;     /* GB_LANE_COUNT of them; NULL: nothing is asked or refused */
    struct gb_link *link;     /* the open link that counts; NULL: none */
    struct gb_link *dialling; /* a ring dial under way */
    gb_time_us dial_at;
    uint64_t parent_link; /* through which its news came last; 0: none */
    gb_time_us known_since;
    gb_time_us departed_at; /* dead or left since; GB_NO_TIME: neither. Of one that we know by name
                               alone, or that others have forgotten: since when they hold it so.
                               Differences to it count, since it may lie before our clock began */
    gb_list_node accuser_node; /* in engine->accusers while accuse_count > 0 */
    uint64_t accused_most;     /* no accusation that is counted names a greater incarnation */
    uint32_t accuse_count;     /* accusations in its membership lane, not taken back */
    uint16_t slot;
    uint16_t accuser_count;     /* standing accusations against this life */
    uint16_t verdict_count;     /* those of them with GB_ACCUSE_VERDICT */
    uint16_t news_ms;           /* when its parent link brought the last; push.c's short clock */
    uint8_t dial_failures;      /* stays at its greatest value */
    uint8_t record_flags;       /* GB_NODE_RECORD_… */
    uint32_t status : 3;        /* gb_status */
    uint32_t address_count : 4; /* of `addresses`, or of its record */
    bool has_record : 1;
    bool is_announced : 1; /* the host was told that it joined */
    bool is_diallable : 1; /* a WELCOME came from one of its addresses in this generation */
    bool
        is_link_lost : 1; /* its last link was cut by the other side, and nothing was heard since */
    bool is_wanted : 1;   /* a neighbour on the rings, or the mesh */
    bool is_successor : 1; /* we are the one who dials */
    bool
        is_on_trunk : 1; /* next to us on a ring along which everybody's news are pushed at first */
    bool is_graft_pending : 1;
    bool is_visit_due : 1; /* in the paper's mode: an exchange as soon as the dialled link is there
                            */
} gb_peer;
_Static_assert(sizeof(gb_peer) <= 128, "a simulation holds millions of them");
_Static_assert(GB_HELLO_ADDRESSES_MAX <= 15 && GB_STATUS_LEFT <= 7, "they fit their bits");

/* ---- Links ------------------------------------------------------------------------------------
 */

typedef enum gb_link_state {
    LINK_DIALLING,   /* the driver dials */
    LINK_HELLO_SENT, /* connected, WELCOME awaited */
    LINK_HELLO_WAIT, /* accepted, HELLO awaited */
    LINK_HELD,       /* HELLO came; whether its name is free is being found out */
    LINK_WELCOMED,   /* that was found out; it becomes a member with its next frame */
    LINK_OPEN,
    LINK_CLOSING, /* only the driver's word is awaited */
} gb_link_state;

typedef enum gb_link_purpose {
    PURPOSE_ACCEPTED,
    PURPOSE_SEED,
    PURPOSE_RING,
    PURPOSE_VISIT,  /* one exchange with a random member */
    PURPOSE_REVIVE, /* does one that has gone answer? */
    PURPOSE_PROBE,
} gb_link_purpose;

/* A queue of slots that forgets its memory when it runs empty. */
typedef struct gb_feed_queue {
    uint32_t *items;
    uint32_t head;
    uint32_t count;
    uint32_t capacity;
} gb_feed_queue;

typedef struct gb_know_page gb_know_page;     /* engine/know.h */
typedef struct gb_loose_index gb_loose_index; /* engine/know.h */

typedef struct gb_link {
    gb_list_node node; /* in engine->links */
    gb_time_us due_at; /* nothing of it is due before: heartbeat, timeouts, the end of a visit */
    uint64_t id;
    uint64_t known_no; /* what has not changed here since is known there as here, but for the
                          entries that are apart; 0: nothing is */
    gb_link_state state;
    gb_link_purpose purpose;
    uint8_t role;
    bool is_dialled; /* by us */
    bool is_doomed;  /* close it after the present event */
    bool is_counted; /* in client_count */
    bool is_parent;  /* somebody's news came through it */
    bool is_lazy;    /* along it nobody is pushed whose entry does not say otherwise */
    bool is_gone;    /* the driver has closed it, was told to, or never heard of it */
    uint8_t doom_cause;
    uint64_t features; /* that both sides have */
    gb_peer *peer;     /* open member links alone; NULL else */
    gb_engine *engine;
    gb_list_node touched; /* in engine->touched: the next flush looks at it */
    uint64_t instance;
    uint64_t expected_slot; /* dialled for this participant; UINT64_MAX: a seed or probe */
    uint64_t expected_generation;
    uint32_t seed_index; /* PURPOSE_SEED */
    uint64_t probe_no;   /* PURPOSE_PROBE */
    gb_hello *held;      /* from LINK_HELD on: its HELLO, slices into held_bytes */
    uint8_t *held_bytes;
    char *remote_host;
    uint16_t remote_port;
    char *dial_host;
    uint16_t dial_port;

    gb_parser *parser;
    gb_out out;     /* collected since the last flush */
    size_t queued;  /* handed to the driver, not yet sent */
    size_t window;  /* how much of the feed may be */
    size_t drained; /* has left since `drained_since`, when there was something to send */
    gb_time_us drained_since;
    gb_time_us backed_up_since; /* since then something waits for room; GB_NO_TIME: nothing */
    uint64_t flow_known;        /* what the peer knew of our data, and lacked, when flow.c last */
    uint64_t flow_lag;          /* looked and it had learned something; versions */
    gb_time_us opened_at;       /* of the present state */
    gb_time_us established_at;
    gb_time_us duplicate_at; /* when `duplicate_ping` was sent */
    gb_time_us heard_at;
    gb_time_us activity_at;
    gb_time_us unwanted_since; /* GB_NO_TIME: wanted */

    gb_know_page *pages; /* by slot / ENGINE_KNOW_PAGE */
    uint32_t page_count;
    uint32_t pages_used; /* that have entries */
    uint32_t rx_count;
    uint16_t *rx; /* by the peer's index: 0: not defined; 1 + slot: the present life there; from
                     ENGINE_RX_LOOSE on: a place in `loose` */
    gb_loose_index *loose;
    uint32_t loose_count;
    uint32_t loose_capacity;
    bool is_agreed; /* hashes agreed at some time: when the map's change counter was agreed_no */
    uint64_t agreed_no;

    gb_feed_queue feed[GB_LANE_COUNT]; /* small first, within a lane */
    gb_feed_queue feed_bulk[GB_LANE_COUNT];
    uint8_t bulk_turn;                  /* lanes whose bulk goes before the small next time */
    uint64_t bulk_until[GB_LANE_COUNT]; /* version at which the first of them makes way; 0: its turn
                                           has not begun */
    uint32_t *i_have_slots;             /* whose know has something in told_soon */
    uint32_t i_have_count;
    uint32_t i_have_capacity;
    gb_time_us i_have_at; /* when they are told; where there are any */

    gb_time_us heartbeat_at; /* when we send the next, unless the peer does */
    gb_time_us heartbeat_sent;
    gb_time_us asked_at;     /* when the peer sent its last; 0: never */
    uint32_t asked_in_time;  /* so many in a row, while we ask too */
    uint32_t heartbeat_no;   /* request id of the one that is out; 0: none */
    uint64_t heartbeat_hash; /* what it said */
    uint64_t peer_hash;
    uint32_t mismatch_count;
    gb_time_us delta_at; /* last DELTAS sent or received */
    bool wants_exchange;
    bool was_exchanged; /* one was completed on this link */
    bool needs_fingerprints;
    uint32_t comparison_count; /* complete ones, since hashes agreed last */
    uint32_t exchange_no;      /* request id; 0: none under way */
    gb_time_us exchange_at;
    uint64_t exchange_change_no; /* the map's change counter at its SYN */
    uint32_t exchange_pulls;
    uint32_t pull_count;        /* outstanding pulls asked here */
    gb_time_us pull_at;         /* last progress of them */
    uint32_t asked_probe_count; /* PROBE_FOR_PEER of this peer */

    uint32_t requests_open;  /* of a client: without an answer yet */
    uint32_t duplicate_ping; /* its PONG closes all other links to the peer; 0: none is out */
    bool leave_told;         /* our leave is in its feed, or was */
    uint32_t leave_ping;
    bool is_leave_acknowledged;
} gb_link;

typedef struct gb_link_place {
    uint64_t id;
    gb_link *link;
} gb_link_place;

/* ---- Probes ------------------------------------------------------------------------------------
 */

typedef enum gb_probe_kind {
    PROBE_LOCAL,    /* our detector asked */
    PROBE_FOR_PEER, /* another node asked */
    PROBE_REMOTE,   /* we asked another node */
    PROBE_TAKEOVER, /* is the incumbent of a name still there? */
    PROBE_PROOF,    /* does its address work at all? Nobody waits for the answer */
    PROBE_SELF,     /* we asked another node whether a later life of ours answers */
} gb_probe_kind;

typedef struct gb_probe_op {
    gb_list_node node;
    uint64_t no;
    gb_probe_kind kind;
    uint64_t generation;
    uint64_t link; /* who asked, whom we asked (0: not linked yet), or the link that is held */
    uint32_t helper_slot; /* whom we asked */
    uint64_t helper_generation;
    uint32_t request_id; /* of the PROBE frame */
    uint64_t ping_link;  /* PROBE_TAKEOVER over an open link */
    uint32_t ping_no;
    uint32_t dial_count; /* still under way */
    uint32_t redials_left;
    gb_time_us redial_at;  /* GB_NO_TIME: no further dial is planned */
    bool is_refused_only;  /* every dial so far was refused */
    bool has_dialled;      /* at least once */
    bool is_waiting;       /* not dialled yet, for want of a place among our dials */
    bool has_other;        /* somebody else answered */
    bool is_answered;      /* whom we asked has answered */
    gb_time_us begun_at;   /* when it was dialled first */
    gb_time_us timeout_us; /* of each dial */
    uint64_t newer_generation;
    gb_time_us deadline;
    uint8_t name_size;
    uint8_t name[GB_NAME_SIZE_MAX];
} gb_probe_op;

/* ---- Engine ------------------------------------------------------------------------------------
 */

typedef struct gb_queued_effect {
    uint8_t kind;
    uint64_t link;
    gb_out buffer;
    gb_event *event; /* one allocation with its bytes */
} gb_queued_effect;

typedef struct gb_seed {
    char *host;
    uint16_t port;
    bool is_own;  /* one of the addresses that we advertise: as a rule it is us who answer there */
    bool is_self; /* it was us who answered there, or nobody at an own address. Dialled now and then
                     all the same: others may share the address, or the name lead to them later */
    bool is_new;  /* given after we had joined, and not dialled yet */
    bool has_failed; /* nobody of our cluster answered there, once at least */
    bool is_hint;    /* remembered from an earlier life: neither its silence nor its refusal ends or
                        holds up anything */
    bool is_refused; /* it said last that its cluster or its protocol is another */
    gb_time_us dial_at;
    uint32_t failures;
    uint32_t refusals;       /* in a row */
    uint32_t self_answers;   /* so many times it was us, since another one answered */
    uint64_t link;           /* dial or link that serves it; 0: none */
    uint32_t slot;           /* of the member that was seen at this address last: looked at first */
    uint64_t met_generation; /* the life that answered there last, of that slot */
} gb_seed;

/* What others' detectors say of a member, where we have none. */
typedef struct gb_verdict {
    gb_time_us since;   /* GB_NO_TIME: none stands */
    bool is_proved;     /* one of them saw the end itself: reset and refused */
    bool is_buried;     /* others have forgotten that life, or those who judged it are over */
    uint8_t dial_count; /* that nothing answered; ENGINE_VERDICT_DIALS: no more are needed */
} gb_verdict;

typedef struct gb_pending_graft {
    uint32_t slot;
    uint64_t generation;
    uint64_t link;
    gb_time_us at;
    bool was_late; /* it was put off for that once */
} gb_pending_graft;

struct gb_engine {
    const gb_allocator *allocator;
    gb_time_us now;
    gb_rng rng;
    gb_map *map;
    char *cluster;
    size_t cluster_size;
    uint64_t instance;
    bool has_detector;
    _Atomic uint64_t watched; /* gb_watch_bit of what GB_EVENT_DELTA is told of; any thread */
    uint32_t link_count_max;
    gb_engine_settings settings;
    gb_address *addresses;
    uint8_t address_count;

    gb_participant *self; /* changes with the generation */
    uint64_t incarnation;
    bool is_joining;
    bool is_joined;
    bool is_established;   /* was linked to others, or runs as their seed */
    bool has_met_cluster;  /* somebody greeted us who was in one before */
    gb_time_us founded_at; /* from then on who meets us meets a cluster; GB_NO_TIME: not joined */
    bool is_leaving;
    bool is_stopping; /* stop after the present event */
    bool is_stopped;
    gb_time_us leave_deadline;
    uint64_t refute_incarnation;  /* an accusation to be answered after the present event */
    gb_time_us refute_at;         /* but not before: see ENGINE_REFUTE_PAUSE */
    uint64_t conflict_generation; /* a later life of our name that somebody told of; 0: none */
    uint64_t conflict_link;
    gb_time_us conflict_retry_at;
    uint64_t renew_generation; /* our own must become this; 0: no */
    bool is_publish_due;       /* our node record changed, and there was no memory to say so */
    gb_record **kept;          /* own records of the former generation, not yet published anew */
    uint8_t *kept_lanes;
    size_t kept_count;
    size_t kept_at;

    gb_peer **peers; /* by slot */
    uint32_t peer_count;
    /* Announced peers by status, self too: statistics are read all the time, at any size. */
    uint32_t member_counts[GB_STATUS_LEFT + 1];
    uint32_t departed_count; /* other peers that are dead or left */
    gb_list accusers;        /* peers whose membership lane accuses somebody */
    gb_list links;
    gb_list touched;           /* links with something to send, to feed or to end; see link_touch */
    gb_link_place *link_index; /* by id, rising */
    uint32_t link_capacity;
    uint32_t link_count;
    bool has_doomed;     /* a link is doomed */
    bool wants_exchange; /* a link may want one */
    /* No link has anything due of its kind before: looked at then, and put right. */
    gb_time_us i_have_at;
    gb_time_us stall_at;
    gb_time_us links_look_at;
    gb_time_us busy_at; /* see ENGINE_BUSY_ROUNDS */
    uint32_t client_count;
    uint32_t dial_count;
    uint64_t link_no;
    uint32_t request_no;

    gb_seed *seeds;
    uint32_t seed_count;
    bool has_new_seeds; /* one of them may be new */

    gb_list probes;
    bool is_probe_due; /* one has lost what it depended on */
    uint32_t probe_count;
    uint64_t probe_no;

    gb_pending_graft *grafts;
    uint32_t graft_count;
    uint32_t graft_capacity;

    bool is_ring_dirty;
    bool is_mesh;
    uint32_t alive_count;
    uint32_t blind_count;                /* of them, without detector */
    uint64_t ring_after[GB_RING_COUNT];  /* places of our neighbours; where there are others and */
    uint64_t ring_before[GB_RING_COUNT]; /* no mesh */
    gb_time_us dial_check_at;

    gb_time_us round_at;
    uint32_t exchange_tokens;
    gb_time_us random_at;
    gb_time_us revive_at;
    gb_time_us revive_often_until; /* somebody died a moment ago */
    gb_time_us tick_at;
    uint64_t tick_us; /* between ticks, as the detector asked */
    gb_time_us expire_at;
    gb_time_us purge_at;
    gb_time_us floors_held_since; /* GB_NO_TIME: floors rise as they should */
    gb_time_us departed_check_at;
    gb_time_us limit_told_at;
    gb_time_us unheard_look_at; /* names that were never heard of make room again from then on */
    gb_time_us eldest_look_at;  /* those who departed longest ago do */
    gb_time_us next_due;        /* as of the last flush: what the …_due functions said */

    gb_flow flow;

    gb_verdict *verdicts; /* by slot, where has_detector is false; else NULL */
    uint32_t verdict_capacity;
    gb_time_us verdict_check_at; /* one of them has stood for ENGINE_VERDICT_AGE then */

    uint32_t *stamps; /* by slot: marks of the digest being processed */
    uint32_t stamp_count;
    uint32_t stamp;
    uint32_t *scratch; /* each slot once at most: lists of slots while a message is written */
    uint32_t scratch_capacity;

    gb_queued_effect *effects;
    uint32_t effect_head;
    uint32_t effect_count;
    uint32_t effect_capacity;
    gb_event *lent_event;
    gb_event *spare_events[ENGINE_EVENTS_KEPT];
    uint32_t spare_event_count;
    uint64_t events_lost;
    gb_out spare[ENGINE_BUFFERS_KEPT];
    uint32_t spare_count;
    gb_time_us bulk_at;  /* when a buffer over ENGINE_QUIET_KEPT was last sent */
    uint64_t bulk_bytes; /* sent in such buffers since the last quiet round */

    gb_engine_stats stats;
};

/* ---- engine.c ----------------------------------------------------------------------------------
 */

/* The clock of an event; never goes back. */
void engine_at(gb_engine *e, gb_time_us now);
/* When the first tick of a new interval comes: after that interval, or up to an eighth sooner. */
gb_time_us engine_next_tick(const gb_engine *e, gb_time_us now);
/* `pause` from now, for what happens every `interval`: at the nearest tick of the detector where
 * that is a whole number of ticks. A node that is awake anyway need not wake again for each link.
 */
gb_time_us engine_after(const gb_engine *e, uint64_t pause, uint64_t interval);
uint32_t engine_request_no(gb_engine *e);
gb_slice engine_name(const gb_engine *e);
/* Stop for good: all links close, commands are refused from now on. */
void engine_stop(gb_engine *e);
/* What could not be done inside a callback of the map: refutations, conflicts, a new generation. */
void engine_settle(gb_engine *e);
/* Room for slots 0 … slot_end - 1 in the arrays by slot. */
gb_err engine_reserve_slots(gb_engine *e, uint32_t slot_end);
/* Copies addresses into one allocation. */
gb_address *engine_copy_addresses(const gb_engine *e, const gb_address *addresses, uint8_t count);
/* Defaults and bounds of settings. */
void engine_fill_settings(gb_engine_settings *settings);
/* Purge tombstones whose time is over: with each round, and soon again where there were many. */
void engine_purge(gb_engine *e);
/* A reset begins to leave in pieces: what were purged between them would be missing in it. */
void engine_hold_floors(gb_engine *e);
void engine_fill_hello(const gb_engine *e, gb_hello *hello);
bool engine_is_own_address(const gb_engine *e, gb_slice host, uint16_t port);

/* ---- self.c ------------------------------------------------------------------------------------
 */

/* Publish our own node record anew (incarnation, flags, addresses). */
gb_err engine_publish_self(gb_engine *e);
/* Our own generation must become `generation`, as far as that is possible. */
void engine_want_generation(gb_engine *e, uint64_t generation);
/* Set a key of self, whatever state the engine is in. */
gb_err self_set(gb_engine *e, gb_lane lane, gb_slice group, gb_slice key, uint8_t type,
                gb_slice value, uint32_t ttl_ms);
/* Own records of a former generation. Errors of the first: GB_ENOMEM: some are still kept. */
gb_err self_publish_kept(gb_engine *e);
void self_release_kept(gb_engine *e);
gb_err self_delete(gb_engine *e, gb_lane lane, gb_slice group, gb_slice key);
/* Our incarnation must become greater than that one. */
void self_refute(gb_engine *e, uint64_t incarnation);
/* When an accusation of us is to be refuted; GB_NO_TIME: none stands. */
static inline gb_time_us self_refutation_due(const gb_engine *e)
{
    return e->refute_incarnation > e->incarnation ? e->refute_at : GB_NO_TIME;
}
/* The part of engine_settle that concerns our own participant. */
void self_settle(gb_engine *e);
static inline gb_time_us earlier(gb_time_us a, gb_time_us b)
{
    return a < b ? a : b;
}

/* ---- effects.c ---------------------------------------------------------------------------------
 */

gb_event event_make(const gb_engine *e, uint32_t kind);
/* Queue a copy of `event` for the host. */
void effect_notify(gb_engine *e, const gb_event *event);
void effect_dial(gb_engine *e, gb_link *link);
/* false: no memory. */
bool effect_close(gb_engine *e, uint64_t link);
/* Hand the link's collected bytes to the driver. false: no memory, they stay collected. */
bool effect_send(gb_engine *e, gb_link *link);
void effects_deinit(gb_engine *e);
/* Each round: what grew under load and is not needed now goes. */
void effects_trim(gb_engine *e);

/* ---- links.c -----------------------------------------------------------------------------------
 */

gb_link *link_find(const gb_engine *e, uint64_t id);
gb_err link_open(gb_engine *e, uint8_t role, gb_link_purpose purpose, gb_link **out);
/* Begin a dial; NULL without memory or over a limit. */
gb_link *link_dial(gb_engine *e, gb_link_purpose purpose, gb_slice host, uint16_t port);
/* Close after what was queued: tells the detector, forgets the link's knowledge and pulls. */
void link_close(gb_engine *e, gb_link *link, uint8_t cause);
/* Let the driver know of a closed link. false: no memory, to be tried again. */
bool link_tell_close(gb_engine *e, gb_link *link);
/* Close it after the present event, for want of memory or the like. */
void link_doom(gb_link *link, uint8_t cause);
/* Is nobody linked to us whom nobody accuses, `without` (may be NULL) left aside? Then hardly any
 * news reaches us, or goes out. */
bool engine_is_cut_off(const gb_engine *e, const gb_link *without);
/* It has something to send, to feed, or to end: the next flush looks at it. */
static inline void link_touch(gb_link *link)
{
    if (!gb_list_node_is_linked(&link->touched)) {
        gb_list_push_back(&link->engine->touched, &link->touched);
    }
}
/* As link_close, with a BYE before it. */
void link_bye(gb_engine *e, gb_link *link, uint8_t cause, gb_err code, const char *text);
/* The peer broke the protocol, or we ran out of memory for it: say so and close. */
void link_fail(gb_engine *e, gb_link *link, gb_err code, const char *text);
void link_free(gb_engine *e, gb_link *link);
/* Each round: as effects_trim. */
void link_trim(gb_engine *e, gb_link *link);
/* Check the result of an encoder: false (and the link is closed) on an error. */
bool link_encoded(gb_engine *e, gb_link *link, gb_err err);
/* Make an open member link of it: peer, duplicates, heartbeats, first exchange. */
void link_established(gb_engine *e, gb_link *link, gb_peer *peer, const gb_hello *hello);
/* A PONG came: it may settle a duplicate or acknowledge a leave. */
void link_pong(gb_engine *e, gb_link *link, uint32_t request_id);
static inline bool link_is_member(const gb_link *link)
{
    return link->state == LINK_OPEN && link->role == GB_ROLE_MEMBER && !link->is_doomed;
}
/* Is the detector to be told again that the peer speaks? Then it is not for a while. */
static inline bool link_activity_due(const gb_engine *e, gb_link *link)
{
    bool is_due = e->now >= link->activity_at;
    link->activity_at = is_due ? e->now + ENGINE_ACTIVITY_PAUSE : link->activity_at;
    return is_due;
}
static inline gb_link *link_of(gb_list_node *node)
{
    return GB_CONTAINER_OF(node, gb_link, node);
}
/* Walk over all links; the present one may be freed. */
#define ENGINE_EACH_LINK(e, link)                                                                  \
    for (gb_list_node *node_##link = (e)->links.head.next, *next_##link = node_##link->next;       \
         node_##link != &(e)->links.head;                                                          \
         node_##link = next_##link, next_##link = node_##link->next)                               \
        for (gb_link *link = link_of(node_##link); link != NULL; link = NULL)

/* ---- handshake.c -------------------------------------------------------------------------------
 */

void handshake_begin(gb_engine *e, gb_link *link);
void handshake_hello(gb_engine *e, gb_link *link, const gb_frame *frame);
void handshake_welcome(gb_engine *e, gb_link *link, const gb_frame *frame);
void handshake_reject(gb_engine *e, gb_link *link, const gb_frame *frame);
/* What a peer says that dialled us and hangs up. */
void handshake_bye(gb_engine *e, const gb_notice *notice);
/* The incumbent of a held link's name did or did not answer. */
void handshake_resume(gb_engine *e, gb_link *link, bool is_incumbent_there);
/* The first frame after the WELCOME that a held link waited for: it is open now, or doomed. */
void handshake_answered(gb_engine *e, gb_link *link);

/* ---- receive.c ---------------------------------------------------------------------------------
 */

/* Bytes of an existing link. */
void receive_bytes(gb_engine *e, gb_link *link, gb_slice bytes);

/* ---- peers.c -----------------------------------------------------------------------------------
 */

static inline gb_peer *peer_at(const gb_engine *e, uint32_t slot)
{
    return slot < e->peer_count ? e->peers[slot] : NULL;
}
static inline gb_participant *peer_participant(const gb_engine *e, const gb_peer *peer)
{
    return gb_map_at(e->map, peer->slot);
}
gb_slice peer_name(const gb_engine *e, const gb_peer *peer);
bool peer_is_self(const gb_engine *e, const gb_peer *peer);
bool peer_is_live(const gb_peer *peer); /* neither dead nor left */
/* The status and `member_counts` alone: what follows from it is the caller's. */
void peer_put_status(gb_engine *e, gb_peer *peer, uint8_t status);
/* An accuser is about to go with all that it said: nobody counts it any more. */
void peer_unsay_accusations(gb_engine *e, gb_peer *accuser);
/* It stays after all. */
void peer_say_accusations(gb_engine *e, gb_peer *accuser);
/* Asserts that the accusers of one were counted right. O(accusers). */
void peer_check_accusers(const gb_engine *e, const gb_peer *peer);
/* The peer of (name, generation): added, or renewed where the generation is greater. NULL: an older
 * life than known, buried (unless `is_answering`: the node itself speaks), over the limit, or no
 * memory. */
gb_peer *peer_learn(gb_engine *e, gb_slice name, uint64_t generation, uint64_t incarnation,
                    bool is_answering);
/* May this be the generation of a life of `name`, or a peer's way to leave it without a next? */
bool life_is_credible(const gb_engine *e, gb_slice name, uint64_t generation, bool is_answering);
/* As this, of an incarnation that somebody else tells of; `known` is that of the same life here. */
static inline bool incarnation_is_credible(uint64_t known, uint64_t incarnation)
{
    return incarnation < ENGINE_LIFE_MAX &&
           (incarnation <= known || incarnation - known <= ENGINE_INCARNATION_LEAP_MAX);
}
/* A later life of a known name begins. */
gb_err peer_renew(gb_engine *e, gb_peer *peer, uint64_t generation);
/* What HELLO or WELCOME says of its sender. */
void peer_hello(gb_engine *e, gb_peer *peer, const gb_hello *hello);
void peer_set_status(gb_engine *e, gb_peer *peer, uint8_t status);
void peer_notify(gb_engine *e, gb_peer *peer, uint8_t change);
/* A WELCOME came from one of its addresses in this generation. */
void peer_proved_diallable(gb_engine *e, gb_peer *peer);
void peer_fill_member(const gb_engine *e, const gb_peer *peer, gb_member *out);
/* The map's on_change. */
void peer_on_change(void *user, const gb_participant *participant, gb_lane lane,
                    const gb_record *before, const gb_record *after);
/* It ran then: it will refute what others say, or is looked for again. */
void peer_was_heard(gb_engine *e, const gb_peer *peer, gb_time_us at);
/* How long a dial that is not a probe may take. */
gb_time_us peer_dial_timeout(const gb_engine *e, const gb_link *link);
/* A dial to it failed: why. */
void peer_was_not_found(gb_engine *e, const gb_peer *peer, uint8_t cause);
/* Believe verdicts that have stood for long enough. Returns when to look again. */
gb_time_us peer_believe_verdicts(gb_engine *e);
/* Forget whose time as dead or left is over. Returns when to look again. */
gb_time_us peer_forget_departed(gb_engine *e);
/* The age of a departure travels with the name (gb_index_entry.departed), so that all forget at the
 * same time, whenever they learned of it. */
uint64_t peer_departed(const gb_engine *e, const gb_peer *peer);
/* Does an INDEX name a life that is forgotten, to somebody who does not know it (any more)? Then
 * nothing is to be learned but what the other's grave knows, that ours opens for no less. */
bool peer_is_over(gb_engine *e, const gb_index_entry *entry);
/* What an INDEX on `link` says of the departure of `peer`. */
void peer_note_departed(gb_engine *e, gb_peer *peer, const gb_link *link,
                        const gb_index_entry *entry);
/* Is our accusation of this name about a life before the present one? It ends by itself. */
bool peer_is_former(const gb_engine *e, gb_slice name);
void peer_free(gb_engine *e, gb_peer *peer);

/* ---- addresses.c -------------------------------------------------------------------------------
 */

/* Where it can be dialled: `*out` lies in the peer, or in `memory` and the record that it was read
 * from, until either changes. Returns how many. */
uint8_t peer_addresses(const gb_engine *e, const gb_peer *peer, gb_node_record *memory,
                       const gb_address **out);
/* A HELLO says so. Without memory those before stay. */
void peer_take_addresses(gb_engine *e, gb_peer *peer, const gb_address *addresses, uint8_t count);
/* Its record (NULL: the one in the map) is about to go, or has gone: its addresses are worth a dial
 * all the same. */
void peer_keep_addresses(gb_engine *e, gb_peer *peer, const gb_record *record);
/* Its record says so from now on. Returns whether that is news. */
bool peer_adopt_addresses(gb_engine *e, gb_peer *peer, const gb_record *before,
                          const gb_node_record *after);

/* ---- push.c ------------------------------------------------------------------------------------
 */

/* A lane of our own has changed. */
void push_own(gb_engine *e, gb_lane lane);
void push_deltas(gb_engine *e, gb_link *link, const gb_frame *frame);
void push_prune(gb_engine *e, gb_link *link, gb_list_cursor *cursor);
void push_i_have(gb_engine *e, gb_link *link, gb_list_cursor *cursor);
void push_graft(gb_engine *e, gb_link *link, gb_list_cursor *cursor);
/* Ask for eager feeds of all that came through a link that is gone. */
void push_link_lost(gb_engine *e, const gb_link *link);
/* I-HAVEs and GRAFTs that are due. Returns when the next one is. */
gb_time_us push_due(gb_engine *e);
/* Say soon what we hold of a participant (`what`: lanes, by I-HAVE), or that we have its news from
 * elsewhere. */
void push_tell_soon(gb_engine *e, gb_link *link, uint32_t slot, uint8_t what);
/* Asks for a participant's news in a moment, if we are behind still: the peer of `link`, or where
 * that has gone whoever else knows more. */
void push_graft_later(gb_engine *e, const gb_link *link, gb_peer *peer);
/* Say on `link` what we hold of a participant and want more. */
void push_send_graft(gb_engine *e, gb_link *link, const uint32_t *slots, uint32_t count);

/* ---- feed.c ------------------------------------------------------------------------------------
 */

/* Put a lane of a participant into the link's feed. */
bool feed_enqueue(gb_engine *e, gb_link *link, const gb_participant *p, gb_lane lane,
                  bool is_pulled, uint64_t floor);
/* Write as much as the link may take now. */
void feed_link(gb_engine *e, gb_link *link);
bool feed_is_empty(const gb_link *link);
/* Has its peer got a part of a reset, and waits for the rest? */
bool feed_is_resetting(const gb_link *link);
void feed_deinit(gb_engine *e, gb_link *link);

bool feed_has_room(const gb_engine *e, const gb_link *link, gb_lane lane);
/* So much has left: the window follows the network. */
void feed_drained(const gb_engine *e, gb_link *link, size_t byte_count);
/* How large a message may be, but for a single value. */
static inline size_t feed_chunk_size(const gb_link *link)
{
    return link->window < GB_CHUNK_SIZE ? link->window : GB_CHUNK_SIZE;
}

static inline bool engine_is_paper(const gb_engine *e)
{
    return e->settings.gossip_mode == GB_GOSSIP_PAPER;
}

/* ---- gossip.c ----------------------------------------------------------------------------------
 */

void gossip_heartbeat(gb_engine *e, gb_link *link, const gb_frame *frame);
void gossip_begin(gb_engine *e, gb_link *link);
/* It wants an exchange when its turn comes. */
static inline void gossip_want(gb_engine *e, gb_link *link)
{
    link->wants_exchange = true;
    e->wants_exchange = true;
}
/* Something of the link is due at `at`. */
static inline void gossip_look_at(gb_link *link, gb_time_us at)
{
    link->due_at = earlier(link->due_at, at);
    link->engine->links_look_at = earlier(link->engine->links_look_at, at);
}
/* What a digest says beside its entries. */
typedef struct gb_digest_plan {
    uint8_t frame_type;
    uint32_t request_id;
    uint8_t bits;
    bool is_direct;
    const uint64_t *fingerprints; /* NULL: none */
    const uint32_t *buckets;      /* NULL: none */
    uint32_t bucket_count;
    const gb_load *load; /* NULL: none */
} gb_digest_plan;
/* A digest whose entries are the first `count` slots in scratch. */
bool gossip_send(gb_engine *e, gb_link *link, const gb_digest_plan *plan, uint32_t count);
/* Every participant into scratch; returns how many. */
uint32_t gossip_list_all(gb_engine *e);
/* `link` is in an exchange that we began with this request. */
void gossip_begun(gb_engine *e, gb_link *link, uint32_t request_id);
/* It has ended: tell the host. */
void gossip_ended(gb_engine *e, gb_link *link);
void gossip_digest(gb_engine *e, gb_link *link, const gb_frame *frame);
/* Begin a round if it is time. */
void gossip_round(gb_engine *e);
/* Rounds and heartbeats that are due. Returns when the next thing is. */
gb_time_us gossip_due(gb_engine *e);
/* Some link other than `except` should be asked what we miss. */
void gossip_want_elsewhere(gb_engine *e, uint64_t except);

/* ---- pull.c ------------------------------------------------------------------------------------
 */

/* How things stand with a lane. */
const gb_pull_state *pull_state(const gb_peer *peer, gb_lane lane);
/* The same, to change; NULL without memory. */
gb_pull_state *pull_state_at(gb_engine *e, gb_peer *peer, gb_lane lane);
/* Ask the link's peer for a lane where nobody else is being asked; collected in `list`. */
bool pull_wanted(const gb_engine *e, const gb_link *link, const gb_peer *peer, gb_lane lane);
/* PULL these (slot, lane) pairs: `count` numbers slot * GB_LANE_COUNT + lane. */
void pull_send(gb_engine *e, gb_link *link, const uint32_t *pairs, uint32_t count);
void pull_serve(gb_engine *e, gb_link *link, gb_list_cursor *cursor);
void pull_cancel(gb_engine *e, gb_link *link, gb_list_cursor *cursor);
void pull_finished(gb_engine *e, gb_peer *peer, gb_lane lane);
/* Nothing more is awaited of this life. */
void pull_forget(gb_engine *e, gb_peer *peer);
/* The link is gone: its pulls are free for others. */
void pull_link_lost(gb_engine *e, gb_link *link);
gb_time_us pull_due(gb_engine *e);

/* ---- rings.c -----------------------------------------------------------------------------------
 */

void ring_update(gb_engine *e);
/* One member more (announced and live), or one less: the rings are told only where that concerns
 * our own places. */
void ring_joined(gb_engine *e, const gb_peer *peer);
void ring_left(gb_engine *e, const gb_peer *peer);
/* The invariants of what ring_update leaves behind. */
void ring_check(const gb_engine *e);
/* Dial wanted members that have no link, close unwanted links. Returns when to look again. */
gb_time_us ring_due(gb_engine *e);
void ring_dial_failed(gb_engine *e, gb_peer *peer);
bool ring_dial(gb_engine *e, gb_peer *peer, gb_link_purpose purpose);

/* ---- join.c ------------------------------------------------------------------------------------
 */

/* A member is dead now, or has left. */
void join_somebody_departed(gb_engine *e);
gb_time_us join_due(gb_engine *e);
/* Do all seeds belong to other clusters? */
bool join_is_refused_everywhere(const gb_engine *e);
void join_seed_closed(gb_engine *e, gb_link *link, gb_err code, gb_slice text);
/* Are we part of a cluster by now? */
void join_check(gb_engine *e);
void join_leave_check(gb_engine *e);
/* Ask for acknowledgement on each link that was told of the leave. */
void join_leave_ping(gb_engine *e, gb_link *link);
void join_deinit(gb_engine *e);

/* ---- act.c -------------------------------------------------------------------------------------
 */

/* Take back our accusation of this name, if one stands. */
void act_retract(gb_engine *e, gb_slice target);
/* Somebody holds a life for a member that lies in a grave here. If it lives, it refutes this, and
 * opens the grave with that. */
void act_accuse_buried(gb_engine *e, gb_slice target, uint64_t generation, uint64_t incarnation);

/* ---- probe.c -----------------------------------------------------------------------------------
 */

/* Dial (name, generation) afresh for the host's detector; timeout 0: probe_timeout_us. */
void probe_local(gb_engine *e, gb_slice name, uint64_t generation, gb_time_us timeout_us);
/* How long a dial of a probe may take to connect. */
gb_time_us probe_timeout(gb_engine *e, const gb_link *link);
/* Dial (name, generation) afresh for others. `request_id` and `link` as the kind says. */
void probe_dial(gb_engine *e, gb_probe_kind kind, gb_slice name, uint64_t generation, uint64_t link,
                uint32_t request_id);
/* Is the life of `peer` still there? Over its link where there is one, else by dialling. */
void probe_takeover(gb_engine *e, gb_link *held, gb_peer *incumbent);
/* Ask the peer of `link` whether somebody is there. */
void probe_ask(gb_engine *e, gb_probe_kind kind, gb_link *link, gb_slice name, uint64_t generation);
/* The same for the host's detector, of a member that may have to be dialled first. */
void probe_through(gb_engine *e, gb_peer *helper, gb_slice name, uint64_t generation);
/* There is a link to a peer: what it was to be asked. */
void probe_helper_linked(gb_engine *e, gb_link *link);
void probe_requested(gb_engine *e, gb_link *link, const gb_frame *frame);
void probe_result(gb_engine *e, gb_link *link, const gb_frame *frame);
void probe_pong(gb_engine *e, gb_link *link, uint32_t request_id);
/* A dialled probe link met somebody (hello != NULL), or failed. */
void probe_dial_ended(gb_engine *e, gb_link *link, const gb_hello *hello, uint8_t cause);
#ifdef GB_PLANTED_BUGS
/* The planted bug that takes a connect for an answer. */
void probe_planted_answer(gb_engine *e, gb_link *link);
#else
static inline void probe_planted_answer(gb_engine *e, gb_link *link)
{
    (void)e;
    (void)link;
}
#endif
/* A link that a probe depended on is gone. */
void probe_link_lost(gb_engine *e, uint64_t link);
gb_time_us probe_due(gb_engine *e);
void probe_deinit(gb_engine *e);

#include "engine/know.h" /* its inline functions look into a link */

#endif
