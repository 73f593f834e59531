/** Compares a connector's source with its target. It only reads the target: the runner makes the repairs. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Database } from '../contract/database.ts';
import { pollUntil } from '../plumbing/async/poll-until.ts';
import type { AbortOption } from '../contract/types/options.ts';
import { RumeurError } from '../model/base/errors.ts';
import { getConnector, openState } from './control.ts';
import {
  type ConnectorDefinition,
  parseConnector,
  type ParsedConnector,
} from '../contract/connectors/definition.ts';
import { openStoredText } from './exact-values.ts';
import { loadSink, loadTransform } from './load-sink.ts';
import { listSourceBuckets, RecordBuilder, type SourceState, toKeyText } from './records.ts';
import { SecretFilter } from './secret-filter.ts';
import type { RecordKey, SinkRecord } from '../contract/connectors/sink.ts';
import { toRequestKey } from './state-bucket.ts';
import { TargetSession } from './target-session.ts';

const PAGE_RECORDS = 500;
/** A repair request lists at most this many keys. More differences are repaired by a full copy. */
const MAX_LISTED_DIFFERENCES = 500;
/** Up to this many differences are compared again, because the runner may be about to deliver them. */
const MAX_RECHECKED = 50_000;
/** How long a repair waits for a runner that reports an error, in milliseconds. */
const MAX_FAILING_MS = 30_000;
const RECHECK_DELAY_MS = 1000;
const POLL_MS = 100;

/** A key whose state at the target is wrong. A key is `extra` if only the target has it. */
export interface TargetDifference extends RecordKey {
  readonly kind: 'missing' | 'different' | 'extra';
}

/** The result of `verifyConnector`. */
export interface ConnectorVerification {
  /** The number of source keys that were compared. */
  readonly checked: number;
  readonly differenceCount: number;
  /** The first 500 differences. */
  readonly differences: readonly TargetDifference[];
  /** Whether the runner has delivered the keys again. A key that fails again is a dead letter. */
  readonly isRepaired: boolean;
}

/** The options of `verifyConnector`. */
export interface VerifyConnectorOptions extends AbortOption {
  /** Asks the runner to correct the differences, and waits until it has. Default: false. */
  readonly repair?: boolean | undefined;
  /** Receives the number of source keys that the current pass has compared. */
  readonly onProgress?: ((checked: number) => void) | undefined;
}

/**
 * Compares the transformed source with the target. It reports a key only if the same version differs in two
 * passes, one second apart. If the runner lags by more than that, undelivered writes appear as differences.
 * @throws `INVALID_STATE` if the sink cannot read its target, or if a repair has no working runner;
 *   `CONFIG_INVALID`, `TARGET_FAILED`, `TARGET_INVALID`
 */
export async function verifyConnector(
  db: Database,
  name: string,
  definition: ConnectorDefinition,
  options: VerifyConnectorOptions = {},
): Promise<ConnectorVerification> {
  const { signal } = options;
  const connector = parseConnector(name, definition);
  const sink = await loadSink(connector);
  if (!sink.scan || !sink.compare) {
    throw new RumeurError(
      'INVALID_STATE',
      `cannot verify connector '${name}': its sink cannot read the target`,
      {
        hint: 'to deliver every key again, run "connector resync"',
      },
    );
  }
  const secrets = new SecretFilter(connector.to);
  const target = new TargetSession(sink, connector, signal);
  let pass: Pass;
  try {
    await target.open({ source: db, readSecret: secrets.read, isTakeover: false });
    pass = await compareAll(db, connector, target, options);
    if (pass.count > 0 && pass.count <= MAX_RECHECKED) {
      await sleep(RECHECK_DELAY_MS, undefined, { signal });
      pass = await compareAll(db, connector, target, options, pass);
    }
  } catch (thrown) {
    signal?.throwIfAborted();
    const { code, message, ...errorOptions } = secrets.describe(thrown as Error);
    throw new RumeurError(code, message, errorOptions);
  } finally {
    await target.close();
  }
  const differences = [...pass.found.values()].slice(0, MAX_LISTED_DIFFERENCES);
  const shouldRepair = options.repair === true && pass.count > 0;
  if (shouldRepair) {
    const areAllListed = pass.count <= differences.length;
    const keys = areAllListed ? differences : undefined;
    await repair(db, name, keys, { signal });
  }
  return { checked: pass.checked, differenceCount: pass.count, differences, isRepaired: shouldRepair };
}

interface Pass {
  checked: number;
  count: number;
  /** The differences, by version and key. */
  readonly found: Map<string, TargetDifference>;
}

/** @param previous an earlier pass. If it is given, only the differences that it also found are reported. */
async function compareAll(
  db: Database,
  connector: ParsedConnector,
  target: TargetSession,
  { signal, onProgress }: VerifyConnectorOptions,
  previous?: Pass,
): Promise<Pass> {
  const transform = await loadTransform(connector);
  const builder = new RecordBuilder(connector, transform, { hasIds: false }, signal);
  const pass: Pass = { checked: 0, count: 0, found: new Map() };
  const add = ({ bucket, key, version }: SinkRecord, kind: TargetDifference['kind']): void => {
    const id = `${version} ${toKeyText({ bucket, key })}`;
    if (pass.found.has(id)) return;
    if (previous && !previous.found.has(id)) return;
    pass.count++;
    if (pass.count <= MAX_RECHECKED) pass.found.set(id, { bucket, key, kind });
  };
  const compare = async (states: readonly SourceState[]): Promise<void> => {
    const all = await builder.build(states);
    for (const record of all) {
      if (record.error) add(record, 'different');
    }
    const records = all.filter(({ value, error }) => value !== undefined && !error);
    if (records.length > 0) {
      const wrong = await target.call(() => target.sink.compare?.(records));
      for (const { record, isMissing } of wrong ?? []) {
        const kind = isMissing ? 'missing' : 'different';
        add(record, kind);
      }
    }
    pass.checked += states.length;
    onProgress?.(pass.checked);
  };
  for (const bucket of await listSourceBuckets(db, connector.from.bucket, signal)) {
    const page: SourceState[] = [];
    const entries = openStoredText(db, bucket).entries({ prefix: connector.from.prefix, signal });
    for await (const entry of entries) {
      page.push({ ...entry, bucket });
      if (page.length === PAGE_RECORDS) await compare(page.splice(0));
    }
    await compare(page);
  }
  for await (const deletes of target.findExtraKeys(db, builder)) {
    for (const record of deletes) add(record, 'extra');
  }
  return pass;
}

/** Waits until the runner has delivered the keys, or a full copy if `keys` is absent. */
async function repair(
  db: Database,
  name: string,
  keys: readonly RecordKey[] | undefined,
  options: AbortOption,
): Promise<void> {
  const bucket = await openState(db, name, options);
  const kind = keys ? 'repair' : 'resync';
  const key = toRequestKey(name, kind);
  await bucket.set(key, keys ?? 'copy', options);
  const deadline = Date.now() + MAX_FAILING_MS;
  let acceptedAt: number | undefined;
  const isRepaired = async (): Promise<boolean> => {
    const isPending = await bucket.has(key, { consistency: 'linearizable', ...options });
    if (!isPending) acceptedAt ??= Date.now();
    const { state, updatedAt, lastError } = await getConnector(db, name, options);
    if (acceptedAt !== undefined) {
      // The runner deletes a repair request after it has delivered the keys.
      if (kind === 'repair') return true;
      // It deletes a resync request before the copy, which has ended once a later status is `streaming`.
      if (state === 'streaming' && updatedAt > acceptedAt) return true;
    }
    const isInactive = state === 'paused' || state === 'stopped';
    const keepsFailing = lastError !== null && Date.now() > deadline;
    if (isInactive || keepsFailing) {
      throw new RumeurError('INVALID_STATE', `connector '${name}' is ${state}, so the repair is pending`, {
        hint: 'the runner makes the repair when it continues; see "connector status"',
      });
    }
    return false;
  };
  await pollUntil(isRepaired, { intervalMs: POLL_MS, signal: options.signal });
}
