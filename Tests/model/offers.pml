/* SPDX-License-Identifier: Apache-2.0 */
/* One lane with one key on one link (csrc/engine/replication/offers.c).
 *
 * SAME_RECORD: the receiver applies the very record that the sender selected. So rules.pml, in which
 * a record may arrive late or never, needs no step for offers. */

#define NONE 0
#define WRITES 3

mtype = { OFFER, CLOSE, VALUE, REFERENCE, IDLE, ASKED, ANSWERED };

/* In a REFERENCE, only the assertion reads the write. */
chan frames = [3] of { mtype, byte };
chan answers = [1] of { bool };

byte lane = 1;
mtype offer_state = IDLE;
byte offered = NONE;

byte table = NONE;
byte kept = NONE;

#ifdef WITHOUT_SAME_RECORD
#define MAY_REFER (offered != NONE)
#else
#define MAY_REFER (offered == lane)
#endif

#ifdef WITHOUT_KEEPING
#define RESOLVED table
#else
#define RESOLVED kept
#endif

active proctype link()
{
    byte write;
    bool has_it;
    do
    /* The lane and the receiver's table may change in any way at any time. */
    :: d_step { lane = lane % WRITES + 1; printf("node 0 has write %d in the lane\n", lane) }
    :: d_step { table = (table + 1) % (WRITES + 1); printf("node 1 has write %d in its table\n", table) }

    /* The sender */
    :: d_step { offer_state != ASKED && nfull(frames) ->
        printf("node 0 offers write %d\n", lane);
        offered = lane;
        offer_state = ASKED;
        frames ! OFFER, lane
    }
    :: d_step { answers ? has_it ->
        offered = (has_it -> offered : NONE);
        offer_state = ANSWERED;
        has_it = false
    }
    :: d_step { offer_state != ASKED && nfull(frames) ->
        printf("node 0 sends write %d\n", lane);
        frames ! (MAY_REFER -> REFERENCE : VALUE), lane
    }
    :: d_step { offer_state == ANSWERED && nfull(frames) ->
        offered = NONE;
        offer_state = IDLE;
        frames ! CLOSE, NONE
    }

    /* The receiver */
    :: d_step { frames ? OFFER, write ->
        kept = (table == write -> table : NONE);
        answers ! (kept != NONE);
        write = NONE
    }
    :: d_step { frames ? CLOSE, _ -> kept = NONE }
    :: frames ? VALUE, _
    :: d_step { frames ? REFERENCE, write ->
        printf("node 1 applies write %d for write %d\n", RESOLVED, write);
        assert(RESOLVED == write);
        write = NONE
    }
    od
}
