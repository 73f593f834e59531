import type { ExplainedWrite } from '../../src/contract/schemas/kv-replies.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
import { formatSize } from '../../src/reporting/format.ts';
import type { DataRouteState } from './route-state.ts';
import type {
  ExplainedValue,
  ListedValue,
  OptionsOf,
  ValueOf,
} from '../../src/contract/operations/operation-map.ts';

/** Values larger than this are left out of polls, and are fetched only when the user asks for them. */
const MAX_POLLED_BYTES = 8_000;
const PREVIEW_LENGTH = 200;

/**
 * The content of a value. At most one field is set: `value` is JSON text, `bytes` is the length of a binary
 * value, and `omitted` is the size of a large value that was not fetched.
 */
export type ValueContent = ListedValue<'raw'>;

export type KeyWrite = ExplainedValue<'raw'>;
export type Explained = ValueOf<'explain', 'raw'>;

/** Whether the values of a bucket can have a TTL and tags. */
export const hasMetadata = (policy: string): boolean => ['lww', 'record', 'leader'].includes(policy);

/** A snapshot of a key. Its values and its causal context come from the same response. */
export interface KeyState extends Explained {
  /** The key's current writes, in timestamp order. Deletes and expired values are excluded. */
  readonly values: readonly KeyWrite[];
  /** The expiry time according to the browser's clock, which may differ from the peers' clocks. */
  readonly expiresAt: number | undefined;
}

/** The props of each component in the key details pane. */
export interface KeyProps extends DataRouteState {
  readonly keyState: KeyState;
  readonly isBusy: boolean;
  /** Whether the caller's grants forbid writes to the key. */
  readonly isReadOnly: boolean;
  /** Runs a write and refreshes the key. Shows the error if the write fails. */
  readonly write: (act: () => Promise<unknown>) => void;
}

export async function fetchKeyState({ client, bucket, name }: DataRouteState): Promise<KeyState> {
  const { value: explained } = await client.request('explain', [name], {
    bucket,
    raw: true,
    maxValueBytes: MAX_POLLED_BYTES,
  });
  const values = explained.writes.filter(({ deleted, ttlMs }) => !deleted && ttlMs !== 0);
  const ttlMs = values[0]?.ttlMs;
  const expiresAt = ttlMs === undefined ? undefined : Date.now() + ttlMs;
  return { ...explained, values, expiresAt };
}

/**
 * Returns a string that identifies the key's current values. Two states with the same values give the same
 * string.
 */
export const getStateVersion = ({ values }: KeyState): string => values.map(({ version }) => version).join();

/** Builds the options for a conditional write, which replaces only the values that the user has seen. */
export function buildWriteCondition({ bucket, policy, values, context }: KeyState): OptionsOf<'delete'> {
  if (policy === 'set' || policy === 'counter') return { bucket };
  if (values.length > 1) return { bucket, context };
  return { bucket, context, ifVersion: values[0]?.version ?? null };
}

/**
 * Fetches a whole value, as its stored text.
 * @throws RumeurError `PRECONDITION_FAILED` if the value has changed
 */
export async function fetchFullValue(
  { client, bucket, name }: DataRouteState,
  keyState: KeyState,
  write: KeyWrite,
): Promise<string> {
  if (keyState.values.length > 1) {
    const { value, context } = await client.request('get', [name], { bucket, siblings: true });
    const sibling = value[keyState.values.indexOf(write)];
    if (context === keyState.context && sibling !== undefined) return sibling;
  } else {
    const { value: entry } = await client.request('entry', [name], { bucket });
    if (entry?.version === write.version) return entry.value;
  }
  throw createChangedError();
}

/**
 * Fetches the tags of a key's value. Its state has only their number.
 * @throws RumeurError `PRECONDITION_FAILED` if the value has changed
 */
export async function fetchTags(
  { client, bucket, name }: DataRouteState,
  { values: [write] }: KeyState,
): Promise<readonly string[]> {
  if (!write?.tags) return [];
  const { value: entry } = await client.request('entry', [name], { bucket });
  if (entry?.version !== write.version) throw createChangedError();
  return entry.tags ?? [];
}

const createChangedError = (): RumeurError =>
  new RumeurError('PRECONDITION_FAILED', 'the value has changed', {
    hint: 'review the new value and try again',
  });

/** Formats a short preview of a value. */
export function formatPreview({
  value,
  bytes,
  omitted,
  ttlMs,
}: ValueContent & Pick<KeyWrite, 'ttlMs'>): string {
  if (omitted !== undefined) return `(${formatSize(omitted)})`;
  if (bytes !== undefined) return `(bytes, ${formatSize(bytes)})`;
  if (value === undefined) return ttlMs === 0 ? '(expired)' : '(deleted)';
  return value.length > PREVIEW_LENGTH ? `${value.slice(0, PREVIEW_LENGTH)}…` : value;
}

export function formatWriter({ peer, time }: ExplainedWrite): string {
  // Only the writes of a leader bucket have no time.
  const fallback = time === null ? 'the leader' : 'an unknown peer';
  return peer?.name ?? fallback;
}
