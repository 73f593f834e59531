import { isJson } from '../../src/model/base/is-json.js';
import { RumeurError } from '../../src/model/base/errors.js';
import { compactJson, indentJson, mergeJsonLists, toPlainText } from './json-format.js';
import type { DataRouteState } from './route-state.js';
import { buildWriteCondition, type KeyState, fetchFullValue, type KeyWrite } from './key-state.js';

/** What is to be written. */
export interface DraftContent {
  readonly text: string;
  /** `undefined`: JSON if it can be read as such. */
  readonly kind: 'text' | 'JSON' | undefined;
  /** Instead of the text: bytes or a large value, as they are. */
  readonly unread: KeyWrite | undefined;
}

export interface EditorDraft extends DraftContent {
  /** What its writer had before the eyes: the condition. */
  readonly keyState: KeyState;
  /** Of several values, the version of the one that it began with; none where they were joined. */
  readonly chosen?: string | undefined;
  /** As typed; until then it ends when the value that it replaces would have. */
  readonly seconds?: string;
  readonly tags?: string;
}

export interface DraftProps {
  readonly draft: EditorDraft;
  readonly change: (change: Partial<EditorDraft>) => void;
}

export const EMPTY_DRAFT: DraftContent = { text: '', kind: undefined, unread: undefined };

export function toEditable(json: string): DraftContent {
  const text = toPlainText(json);
  return { ...EMPTY_DRAFT, text: text ?? indentJson(json), kind: text === undefined ? 'JSON' : 'text' };
}

export const toDraftContent = (write: KeyWrite): DraftContent =>
  write.value === undefined ? { ...EMPTY_DRAFT, unread: write } : toEditable(write.value);

export const mergeSiblings = ({ values }: KeyState): string | undefined =>
  values.length > 1 ? mergeJsonLists(values.map(({ value = '' }) => value)) : undefined;

/** What is offered before anything is typed. */
export function createDraft(keyState: KeyState): EditorDraft {
  const [union, last] = [mergeSiblings(keyState), keyState.values.at(-1)];
  if (union !== undefined) return { keyState, ...toEditable(union) };
  return { keyState, chosen: last?.version, ...(last ? toDraftContent(last) : EMPTY_DRAFT) };
}

export const describeKind = ({ kind, text }: DraftContent): string =>
  kind ?? (isJson(text) ? 'JSON' : 'text');

export const parseTags = ({ tags = '' }: EditorDraft): string[] =>
  tags
    .split(',')
    .map((tag) => tag.trim())
    .filter(Boolean);

export function getTtlMs({ seconds, keyState: { endsAt } }: EditorDraft): number | undefined {
  if (seconds === undefined) return endsAt && Math.max(1, endsAt - Date.now());
  return seconds === '' ? undefined : 1_000 * Number(seconds);
}

function toJson(content: DraftContent): string {
  if (describeKind(content) === 'text') return JSON.stringify(content.text);
  if (isJson(content.text)) return compactJson(content.text);
  throw new RumeurError('VALUE_INVALID', 'this is no JSON', {
    hint: 'mend it, or save it as text',
  });
}

/** @throws RumeurError */
export async function save(routeState: DataRouteState, draft: EditorDraft): Promise<void> {
  const { keyState, unread } = draft;
  const value = unread ? await fetchFullValue(routeState, keyState, unread) : toJson(draft);
  const tags = parseTags(draft);
  await routeState.client.call('set', routeState.name, value, {
    ...buildWriteCondition(keyState),
    raw: typeof value === 'string',
    ttlMs: getTtlMs(draft),
    ...(tags.length > 0 && { tags }),
  });
}
