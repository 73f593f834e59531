import { MEMORY_HINT } from '../../model/memory-state.ts';
import type { HealthCode } from './health-checks.ts';

/**
 * The fix for each health check, unless its finding has a hint. `doctor` runs exactly these checks. It has
 * more detailed checks of its own for links, placement, limits, backups and connectors.
 */
export const HEALTH_FIXES = {
  PARTITION: 'open the ports of the peers in both directions; `link-refused` in a log gives other reasons',
  PEER_READ_ONLY: 'free disk space on that peer, or check its disk; the peer resumes automatically',
  MEMORY_LOW: MEMORY_HINT,
  NO_LEADER: 'run `rumeur <config> voters <bucket>`, and start the missing voters',
  VOTER_MISSING: 'run `rumeur <config> voters <bucket>`, and start the missing voters',
  TRANSACTION_STUCK: 'give every leader bucket a majority of its voters, and connect their peers',
  BUCKET_MISMATCH: 'give all peers the same "buckets" setting, and restart the changed peer',
  DATA_DIFFERS: 'run `rumeur <config> verify`; if the difference remains, report a bug',
  CLOCK_OFFSET: 'run `timedatectl set-ntp true` on that machine',
  WRITES_FAIL: 'run the `status` command at that peer',
  PEER_NOT_READY:
    'start the peers that it waits for, or run `rumeur <config> wait --ready` while it catches up',
  BUCKET_MOVING: 'wait; `rumeur <config> bucket show <name>` lists the holders, which must all be running',
  PEER_BEHIND: 'run `rumeur <config> wait --synced`',
  MEMBER_REPLACED: 'run `rumeur <config> removePeer --evict <id>`',
} satisfies Partial<Record<HealthCode, string>>;
