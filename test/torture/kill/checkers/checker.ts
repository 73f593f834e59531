import type { Attempt, TestbedWorkload } from '../clients.ts';
import type { PeerDump } from '../peer-dump.ts';

/**
 * A workload that can also verify the final state of its bucket. `check` returns one message per violation.
 */
export interface PolicyChecker extends TestbedWorkload {
  check(state: PeerDump): string[];
}

export const isAcked = ({ ack }: Attempt): boolean => ack?.ok === true;

/** Whether the attempt was rejected, and therefore certainly had no effect. */
export const isRefused = ({ ack }: Attempt): boolean =>
  ack?.ok === false && ack.error?.code !== 'OUTCOME_UNKNOWN';

/** The id and the timestamp of a write. */
export interface AckedWrite {
  readonly version: string;
  readonly timestamp: string;
}

/** Orders writes by timestamp, writer id and sequence number. Two peers can issue the same timestamp. */
export function isLater(a: AckedWrite, b: AckedWrite): boolean {
  if (a.timestamp !== b.timestamp) return a.timestamp > b.timestamp;
  const [writerId = '', seq] = a.version.split('.');
  const [other = '', otherSeq] = b.version.split('.');
  return writerId === other ? Number(seq) > Number(otherSeq) : writerId > other;
}

/** Returns the acknowledged write, or `undefined` if nothing was written or the outcome is unknown. */
export function getAckedWrite({ ack }: Attempt): AckedWrite | undefined {
  if (!ack?.ok) return undefined;
  const { version, timestamp } = ack.value as Partial<AckedWrite>;
  if (version === undefined || timestamp === undefined) return undefined;
  return { version, timestamp };
}

/** Returns the physical part of a timestamp, in milliseconds since 1970. */
export const toMillis = (timestamp: string): number => Number.parseInt(timestamp.slice(0, 12), 16);

/** Returns the value for `key`, and creates it if it is missing. */
export function upsert<K, V>(map: Map<K, V>, key: K, make: () => V): V {
  let value = map.get(key);
  if (value === undefined) {
    value = make();
    map.set(key, value);
  }
  return value;
}
