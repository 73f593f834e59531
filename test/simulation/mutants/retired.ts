import type { BucketName } from '../../../src/data/base/ids.js';
import type { Message } from '../../../src/wire/messages.js';
import type { Link } from '../../../src/wire/link.js';
import type { SimPeer } from '../../../simulator/sim-peer.js';
import { drawPlan } from '../plan/draw.js';
import { withPastWriters } from '../plan/past-writers.js';
import type { Plan } from '../plan/plan.js';
import { LINKS, LOST, messages, type Mutant } from './mutant.js';

const plan = (seed: number): Plan => withPastWriters(drawPlan(seed, { faults: LINKS, policies: ['lww'] }));
const BUCKET = 'a' as BucketName;

const linkFrom = (from: SimPeer, to: SimPeer): Link | undefined =>
  [...to.replica.core.links.values()].findLast(({ hello }) => hello?.peer === from.replica.peerId);

/** The receiver of a patch applies it to its own vector, as if both sides had the same retired writers. */
function assumeEqualTables(message: Message, from: SimPeer, to: SimPeer): Message {
  if (message.type !== 'deltaRequest' || !message.patches || !to.running) return message;
  const own = to.bucketNamed(BUCKET).vector.clone();
  linkFrom(from, to)?.patches?.received.set(BUCKET, own);
  return { ...message, patches: message.patches.map((patch) => ({ ...patch, base: own.hash() })) };
}

/** Retired writers and vector patches (docs/REPLICATION.md, "Past writers"). */
export const RETIRED_MUTANTS: readonly Mutant[] = [
  {
    name: 'past writers: a patch is applied to a table that was not compared',
    plan,
    sabotage: messages(assumeEqualTables),
    found: LOST,
  },
  {
    name: 'past writers: a patch does not name the rows that it removes',
    plan,
    sabotage: messages((message) =>
      'patches' in message && message.patches?.some(({ removed }) => removed.length > 0) === true
        ? { ...message, patches: message.patches.map((patch) => ({ ...patch, removed: [] })) }
        : message,
    ),
    found: LOST,
  },
];
