import { isJson } from '../../src/model/base/is-json.js';
import { RumeurError } from '../../src/model/base/errors.js';
import { compact, indented, joined, plainText } from './json-format.js';
import type { Place } from './route-state.js';
import { conditionOf, type Seen, wholeOf, type Write } from './key-state.js';

/** What is to be written. */
export interface Content {
  readonly text: string;
  /** `undefined`: JSON if it can be read as such. */
  readonly kind: 'text' | 'JSON' | undefined;
  /** Instead of the text: bytes or a large value, as they are. */
  readonly unread: Write | undefined;
}

export interface Draft extends Content {
  /** What its writer had before the eyes: the condition. */
  readonly seen: Seen;
  /** Of several values, the version of the one that it began with; none where they were joined. */
  readonly chosen?: string | undefined;
  /** As typed; until then it ends when the value that it replaces would have. */
  readonly seconds?: string;
  readonly tags?: string;
}

export interface DraftProps {
  readonly draft: Draft;
  readonly change: (change: Partial<Draft>) => void;
}

export const BLANK: Content = { text: '', kind: undefined, unread: undefined };

export function editable(json: string): Content {
  const text = plainText(json);
  return { ...BLANK, text: text ?? indented(json), kind: text === undefined ? 'JSON' : 'text' };
}

export const contentOf = (write: Write): Content =>
  write.value === undefined ? { ...BLANK, unread: write } : editable(write.value);

export const unionOf = ({ values }: Seen): string | undefined =>
  values.length > 1 ? joined(values.map(({ value = '' }) => value)) : undefined;

/** What is offered before anything is typed. */
export function draftOf(seen: Seen): Draft {
  const [union, last] = [unionOf(seen), seen.values.at(-1)];
  if (union !== undefined) return { seen, ...editable(union) };
  return { seen, chosen: last?.version, ...(last ? contentOf(last) : BLANK) };
}

export const kindOf = ({ kind, text }: Content): string => kind ?? (isJson(text) ? 'JSON' : 'text');

export const tagsOf = ({ tags = '' }: Draft): string[] =>
  tags
    .split(',')
    .map((tag) => tag.trim())
    .filter(Boolean);

export function ttlOf({ seconds, seen: { endsAt } }: Draft): number | undefined {
  if (seconds === undefined) return endsAt && Math.max(1, endsAt - Date.now());
  return seconds === '' ? undefined : 1_000 * Number(seconds);
}

function jsonOf(content: Content): string {
  if (kindOf(content) === 'text') return JSON.stringify(content.text);
  if (isJson(content.text)) return compact(content.text);
  throw new RumeurError('VALUE_INVALID', 'this is no JSON', {
    hint: 'mend it, or save it as text',
  });
}

/** @throws RumeurError */
export async function save(place: Place, draft: Draft): Promise<void> {
  const { seen, unread } = draft;
  const value = unread ? await wholeOf(place, seen, unread) : jsonOf(draft);
  const tags = tagsOf(draft);
  await place.client.call('set', place.name, value, {
    ...conditionOf(seen),
    raw: typeof value === 'string',
    ttlMs: ttlOf(draft),
    ...(tags.length > 0 && { tags }),
  });
}
