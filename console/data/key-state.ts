import type { ExplainedWrite } from '../../src/contract/schemas/data.js';
import type { Explanation } from '../../src/contract/types/explanation.js';
import { RumeurError } from '../../src/model/base/errors.js';
import { formatSize } from '../base/format.js';
import type { DataRouteState } from './route-state.js';

/** A larger value is fetched only when somebody asks for it. */
const MAX_POLLED_BYTES = 8_000;
const PREVIEW_LENGTH = 200;

/** One of these: JSON text, the number of bytes that are no text, or the size of what was left out. */
export interface ValueContent {
  readonly value?: string;
  readonly bytes?: number;
  readonly omitted?: number;
}

export type KeyWrite = ExplainedWrite & ValueContent & { readonly deleted?: true };
type Explained = Omit<Explanation, 'writes'> & { readonly writes: readonly KeyWrite[] };

/** A key at one moment: its values and the condition to replace them come from one answer. */
export interface KeyState extends Explained {
  /** The writes that show something, the greatest last. */
  readonly values: readonly KeyWrite[];
  /** By the clock of this browser, which need not be that of the peers. */
  readonly endsAt: number | undefined;
}

/** What each part of an open key gets. */
export interface KeyProps extends DataRouteState {
  readonly keyState: KeyState;
  readonly isBusy: boolean;
  /** Does it and looks again, or shows what came in the way. */
  readonly write: (act: () => Promise<unknown>) => void;
}

export async function fetchKeyState({ client, bucket, name }: DataRouteState): Promise<KeyState> {
  const explained = await client.call<Explained>('explain', name, {
    bucket,
    raw: true,
    maxValueBytes: MAX_POLLED_BYTES,
  });
  const values = explained.writes.filter(({ deleted, ttlMs }) => !deleted && ttlMs !== 0);
  const ttlMs = values[0]?.ttlMs;
  return { ...explained, values, endsAt: ttlMs && Date.now() + ttlMs };
}

/** Equal where the same values stand. */
export const getStateVersion = ({ values }: KeyState): string => values.map(({ version }) => version).join();

/** The options with which a write replaces what was seen, and nothing else. */
export function buildWriteCondition({ bucket, policy, values, context }: KeyState): object {
  if (policy === 'set' || policy === 'counter') return { bucket };
  return { bucket, context, ...(values.length < 2 && { ifVersion: values[0]?.version ?? null }) };
}

/** All of one value: JSON text, or bytes. @throws RumeurError `PRECONDITION_FAILED` */
export async function fetchFullValue(
  { client, bucket, name }: DataRouteState,
  keyState: KeyState,
  write: KeyWrite,
): Promise<string | ArrayBuffer> {
  type Whole = string | ArrayBuffer;
  const options = { bucket, raw: true };
  if (keyState.values.length > 1) {
    const { value, context } = await client.ask<Whole[]>('get', name, { ...options, siblings: true });
    if (context === keyState.context) return value[keyState.values.indexOf(write)] as Whole;
  } else {
    const entry = await client.call<{ version: string; value: Whole } | null>('entry', name, options);
    if (entry?.version === write.version) return entry.value;
  }
  throw new RumeurError('PRECONDITION_FAILED', 'it has changed meanwhile', {
    hint: 'look again, and decide anew',
  });
}

/** A value in a line or two. */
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

export const formatWriter = ({ peer, time }: ExplainedWrite): string =>
  peer?.name ?? (time === null ? 'the leader' : 'an unknown peer');

const HOUR = new Intl.DateTimeFormat('en-GB', {
  hour: '2-digit',
  minute: '2-digit',
  second: '2-digit',
  fractionalSecondDigits: 3,
});
const DAY = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium' });

/** With its day, unless that is today. */
export const formatTime = (at: number): string =>
  (DAY.format(at) === DAY.format() ? '' : `${DAY.format(at)} `) + HOUR.format(at);
