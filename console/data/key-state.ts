import type { ExplainedWrite, Explanation } from '../../src/contract/types/explanation.js';
import { RumeurError } from '../../src/model/base/errors.js';
import { size } from '../base/format.js';
import type { Place } from './route-state.js';

/** A larger value is fetched only when somebody asks for it. */
const LIVE_BYTES = 8_000;
const GLIMPSE = 200;

/** One of these: JSON text, the number of bytes that are no text, or the size of what was left out. */
export interface Held {
  readonly value?: string;
  readonly bytes?: number;
  readonly omitted?: number;
}

export type Write = ExplainedWrite & Held & { readonly deleted?: true };
type Explained = Omit<Explanation, 'writes'> & { readonly writes: readonly Write[] };

/** A key at one moment: its values and the condition to replace them come from one answer. */
export interface Seen extends Explained {
  /** The writes that show something, the greatest last. */
  readonly values: readonly Write[];
  /** By the clock of this browser, which need not be that of the peers. */
  readonly endsAt: number | undefined;
}

/** What each part of an open key gets. */
export interface KeyProps extends Place {
  readonly seen: Seen;
  readonly isBusy: boolean;
  /** Does it and looks again, or shows what came in the way. */
  readonly write: (act: () => Promise<unknown>) => void;
}

export async function look({ client, bucket, name }: Place): Promise<Seen> {
  const explained = await client.call<Explained>('explain', name, {
    bucket,
    raw: true,
    maxValueBytes: LIVE_BYTES,
  });
  const values = explained.writes.filter(({ deleted, ttlMs }) => !deleted && ttlMs !== 0);
  const ttlMs = values[0]?.ttlMs;
  return { ...explained, values, endsAt: ttlMs && Date.now() + ttlMs };
}

/** Equal where the same values stand. */
export const versionOf = ({ values }: Seen): string => values.map(({ version }) => version).join();

/** The options with which a write replaces what was seen, and nothing else. */
export function conditionOf({ bucket, policy, values, context }: Seen): object {
  if (policy === 'set' || policy === 'counter') return { bucket };
  return { bucket, context, ...(values.length < 2 && { ifVersion: values[0]?.version ?? null }) };
}

/** All of one value: JSON text, or bytes. @throws RumeurError `PRECONDITION_FAILED` */
export async function wholeOf(
  { client, bucket, name }: Place,
  seen: Seen,
  write: Write,
): Promise<string | ArrayBuffer> {
  type Whole = string | ArrayBuffer;
  const options = { bucket, raw: true };
  if (seen.values.length > 1) {
    const { value, context } = await client.ask<Whole[]>('get', name, { ...options, siblings: true });
    if (context === seen.context) return value[seen.values.indexOf(write)] as Whole;
  } else {
    const entry = await client.call<{ version: string; value: Whole } | null>('entry', name, options);
    if (entry?.version === write.version) return entry.value;
  }
  throw new RumeurError('PRECONDITION_FAILED', 'it has changed meanwhile', {
    hint: 'look again, and decide anew',
  });
}

/** A value in a line or two. */
export function glimpse({ value, bytes, omitted, ttlMs }: Held & Pick<Write, 'ttlMs'>): string {
  if (omitted !== undefined) return `(${size(omitted)})`;
  if (bytes !== undefined) return `(bytes, ${size(bytes)})`;
  if (value === undefined) return ttlMs === 0 ? '(expired)' : '(deleted)';
  return value.length > GLIMPSE ? `${value.slice(0, GLIMPSE)}…` : value;
}

export const writerOf = ({ peer, time }: ExplainedWrite): string =>
  peer?.name ?? (time === null ? 'the leader' : 'an unknown peer');

const HOUR = new Intl.DateTimeFormat('en-GB', {
  hour: '2-digit',
  minute: '2-digit',
  second: '2-digit',
  fractionalSecondDigits: 3,
});
const DAY = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium' });

/** With its day, unless that is today. */
export const moment = (at: number): string =>
  (DAY.format(at) === DAY.format() ? '' : `${DAY.format(at)} `) + HOUR.format(at);
