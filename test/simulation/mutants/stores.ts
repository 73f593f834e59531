import type { Policy } from '../../../src/model/policies/policy.ts';
import { STAMP_ZERO } from '../../../src/model/timestamp.ts';
import type { StoreBatch } from '../../../src/replica/state/store-interface.ts';
import type { Replica } from '../../../src/replica/replica.ts';
import { getMessageType } from '../../../simulator/sim-network.ts';
import {
  override,
  intercept,
  LINK_FAULTS,
  LOST_WRITE,
  rewriteMessages,
  type Mutant,
  injectBugs,
} from './mutant.ts';

function lastArrivalWins(replica: Replica): void {
  for (const bucket of replica.core.buckets.values()) {
    const policy: Policy = { ...bucket.policy, admit: (_, next) => [next] };
    override(bucket, { policy });
  }
}

/** Forwards every `push` message, including duplicates. */
function forwardsEverything(replica: Replica): void {
  intercept(replica, {
    step: (step, input) => {
      const received = input.kind === 'received' ? input.messages : [];
      const pushes = received.filter(({ bytes }) => getMessageType(bytes) === 'push');
      const again = pushes.flatMap(({ link: from, bytes }) => {
        const otherLinks = [...replica.core.links.keys()].filter((link) => link !== from);
        return otherLinks.map((link) => ({ link, bytes }));
      });
      return { ...step, sends: [...step.sends, ...again] };
    },
  });
}

const withoutFirstPut = ({
  puts,
  merges,
  vectors,
  gcWatermarks,
  dropped,
  members,
}: StoreBatch): StoreBatch => ({
  puts: puts.slice(1),
  merges,
  vectors,
  gcWatermarks,
  dropped,
  members,
});

/** Mutants of the invariants for writing and storing. */
export const STORE_MUTANTS: readonly Mutant[] = [
  {
    name: 'invariant: a crashed peer keeps its writer id',
    faults: ['crash', 'start', 'breakLink'],
    inject: injectBugs(() => ({ keepsWriterId: true })),
    expected: /^(writer-id|invented|altered|coverage|logged divergence|unequal):/,
  },
  {
    name: 'invariant: a write is acknowledged before it is flushed',
    faults: ['crash', 'start', 'cut', 'heal'],
    inject: injectBugs(() => ({ acknowledgesEarly: true })),
    expected: /^lost:/,
  },
  {
    name: 'invariant: a dot is covered in a commit that lacks its entry',
    faults: LINK_FAULTS,
    inject: injectBugs((world) => ({
      commit: (batch) => (world.random.float() < 0.01 ? withoutFirstPut(batch) : batch),
    })),
    expected: LOST_WRITE,
  },
  {
    name: 'invariant: the last arrival wins',
    faults: LINK_FAULTS,
    inject: injectBugs(() => ({ replica: lastArrivalWins })),
    expected: /^(purge|superseded|coverage): /,
  },
  {
    name: 'invariant: duplicate pushes are forwarded',
    faults: [],
    inject: injectBugs(() => ({ replica: forwardsEverything })),
    expected: /^duplicate-push:/,
  },
  {
    name: 'clock advance: the clock is not stored, and goes back after a restart',
    faults: ['skew', 'resetClocks', 'leave', 'start'],
    inject: injectBugs(() => ({ opened: (stored) => ({ ...stored, clock: STAMP_ZERO }) })),
    expected: /^writer-id:/,
  },
  {
    name: 'anti-entropy: disabled',
    faults: LINK_FAULTS,
    inject: rewriteMessages((message) =>
      message.type === 'digest' || message.type === 'vectors' ? undefined : message,
    ),
    expected: /^unequal:/,
  },
];
