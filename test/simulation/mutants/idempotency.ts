import { RumeurError } from '../../../src/model/base/errors.ts';
import {
  isInternalRecordKey,
  scopeToCaller,
  toRecordId,
} from '../../../src/model/idempotency-record-keys.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import type { ReplicaCore } from '../../../src/replica/core/replica-core.ts';
import { decodeRecord, type RecordedOutcome } from '../../../src/replica/state/idempotency-record.ts';
import type { IdempotencyTable } from '../../../src/replica/state/idempotency-table.ts';
import { collectEntries, buildFrames } from '../../../src/protocol/frame/frame-builder.ts';
import type { World } from '../../../simulator/world.ts';
import type { PlanAction } from '../plan/plan.ts';
import { BUSY_CALLER, QUIET_CALLER, SMALL_LIMIT_BYTES } from '../plan/retries.ts';
import {
  override,
  getOnlyBucket,
  rewriteChunks,
  isolate,
  LINK_FAULTS,
  type Mutant,
  injectBugs,
  scriptPlan,
} from './mutant.ts';

type TableMethods = Pick<IdempotencyTable, 'add' | 'find' | 'checkCapacity' | 'takeExpired'>;

/** Replaces methods of every peer's idempotency table. The `real` argument provides the original methods. */
const patchTables = (
  patch: (real: TableMethods, core: ReplicaCore, world: World) => Partial<TableMethods>,
): Mutant['inject'] =>
  injectBugs((world) => ({
    replica: ({ core }) => {
      const table = core.idempotency;
      const real = {
        add: table.add.bind(table),
        find: table.find.bind(table),
        checkCapacity: table.checkCapacity.bind(table),
        takeExpired: table.takeExpired.bind(table),
      };
      override(table, patch(real, core, world));
    },
  }));

/** Makes lookups skip an idempotency record if `isForgotten` returns true for its outcome. */
const forget = (isForgotten: (outcome: RecordedOutcome) => boolean): Mutant['inject'] =>
  patchTables((real, { view }) => ({
    find: (bucket, id) =>
      real.find(bucket, id).filter(({ key }) => {
        const record = decodeRecord(view.get(bucket, key)[0]);
        return !record || !isForgotten(record.outcome);
      }),
  }));

const claimRecordsWithoutSending = rewriteChunks((chunk, from) => {
  const entries = collectEntries(chunk.frames);
  const claims = VersionVector.fromDots(entries.filter(({ key }) => isInternalRecordKey(key)));
  claims.merge(chunk.claims);
  const values = entries.filter(({ key }) => !isInternalRecordKey(key));
  return { ...chunk, claims, frames: buildFrames(getOnlyBucket(from).name, values) };
});

const refusal = new RumeurError('RATE_LIMITED', 'the table is full');

const setOnce = (at: number, peer: number, n: number, caller = BUSY_CALLER): PlanAction => {
  const idempotencyKey = scopeToCaller(caller, `${n}`);
  return { at, peer, bucket: 'a', do: 'set', key: 'k', n, idempotencyKey };
};

/**
 * A plan that retries a write just before its idempotency record expires, and again after the record has
 * expired. Peer 2 is down throughout.
 */
const LATE_RETRIES = scriptPlan(
  [
    { at: 1_000, peer: 2, do: 'crash', kept: 1, silent: false },
    setOnce(2_000, 0, 1),
    // Peer 2 fetches this write at the end of the run. By then, the idempotency record that was written in
    // the same batch has expired.
    { at: 2_100, peer: 0, bucket: 'a', do: 'set', key: 'other', n: 2, idempotencyKey: 'never retried' },
    { at: 300_000, peer: 1, do: 'leave' },
    { at: 301_000, peer: 1, do: 'start' },
    ...[0, 1].map((peer) => setOnce(601_000, peer, 1)),
    setOnce(680_000, 1, 1),
  ],
  { durableWatermarkIntervalMs: 5_000 },
);

/**
 * The busy caller exhausts its quota of idempotency records on both sides of a partition. Then the quiet
 * caller writes.
 */
const FLOOD = scriptPlan(
  [
    isolate(1_000, 2),
    // The writes alternate between peers 0 and 2.
    ...Array.from({ length: 60 }, (_, n) => setOnce(2_000 + 20 * n, 2 * (n % 2), n)),
    { at: 4_000, do: 'heal' },
    setOnce(40_000, 0, 0),
    setOnce(40_100, 0, 0, QUIET_CALLER),
  ],
  { idempotencyBytes: SMALL_LIMIT_BYTES },
);

const withRetries = { retries: 0.3 };

/** Mutants of the rules under "Idempotency records" in docs/internals/replication.md. */
export const IDEMPOTENCY_MUTANTS: readonly Mutant[] = [
  {
    name: 'idempotency: a peer ignores the records of other peers',
    draw: withRetries,
    policy: 'counter',
    inject: patchTables((real, core) => ({
      find: (bucket, id) => real.find(bucket, id).filter(({ key }) => key.includes(core.writerId)),
    })),
    expected: /^retry:/,
  },
  {
    name: 'idempotency: a delta claims records without sending them',
    faults: LINK_FAULTS,
    draw: withRetries,
    inject: claimRecordsWithoutSending,
    expected: /^record:/,
  },
  {
    name: 'idempotency: a restart forgets the records',
    plan: LATE_RETRIES,
    inject: patchTables((real, _core, world) => {
      const startedAt = world.now;
      return {
        add: (...record) => {
          if (world.now > startedAt) real.add(...record);
        },
      };
    }),
    expected: /^retry:/,
  },
  {
    name: 'idempotency: a rejection is not final',
    draw: withRetries,
    inject: forget((outcome) => outcome instanceof Error),
    expected: /^retry: .* after PRECONDITION_FAILED/,
  },
  {
    name: 'idempotency: a no-op is not final',
    draw: withRetries,
    inject: forget((outcome) => !(outcome instanceof Error) && outcome.every(({ version }) => !version)),
    expected: /^retry: .* after no-op/,
  },
  {
    name: 'idempotency: a record is deleted after nine minutes',
    plan: LATE_RETRIES,
    inject: patchTables((real) => ({
      add: (bucket, key, bytes, deleteAt) => real.add(bucket, key, bytes, deleteAt - 60_000),
    })),
    expected: /^record:/,
  },
  {
    name: 'idempotency: a record is never deleted',
    plan: LATE_RETRIES,
    inject: patchTables((real) => ({
      add: (bucket, key, bytes) => real.add(bucket, key, bytes, Infinity),
    })),
    expected: /^share: .* expired/,
  },
  {
    name: 'idempotency: a full table evicts its oldest record',
    plan: FLOOD,
    inject: patchTables((real) => ({
      checkCapacity: (id) => {
        if (real.checkCapacity(id)) real.takeExpired(Number.MAX_SAFE_INTEGER);
        return undefined;
      },
    })),
    expected: /^(retry|share):/,
  },
  {
    name: 'idempotency: a caller has no limit',
    plan: FLOOD,
    inject: patchTables(() => ({ checkCapacity: () => undefined })),
    expected: /^share: .* exceeds/,
  },
  {
    name: 'idempotency: all callers have one share',
    plan: FLOOD,
    inject: patchTables((real) => ({
      checkCapacity: () => real.checkCapacity(toRecordId(scopeToCaller(BUSY_CALLER, ''))),
    })),
    expected: /^share: .* refused/,
  },
  {
    name: 'idempotency: records beyond a share count against other callers',
    plan: FLOOD,
    inject: patchTables((real, { idempotency }) => ({
      checkCapacity: (id) => (idempotency.bytes >= SMALL_LIMIT_BYTES ? refusal : real.checkCapacity(id)),
    })),
    expected: /^share: .* refused/,
  },
];

/** Scripted plans that must pass when no bug is injected. */
export const IDEMPOTENCY_PLANS = { LATE_RETRIES, FLOOD };
