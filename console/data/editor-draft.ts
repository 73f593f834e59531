import { isJson } from '../../src/model/base/is-json.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
import { compactJson } from '../../src/model/base/json-text.ts';
import { indentJson, mergeJsonLists, toPlainText } from './json-format.ts';
import type { DataRouteState } from './route-state.ts';
import { parseTags } from './tag-text.ts';
import {
  buildWriteCondition,
  type KeyState,
  fetchFullValue,
  fetchTags,
  hasMetadata,
  type KeyWrite,
} from './key-state.ts';

/** The value to write. */
export interface DraftContent {
  readonly text: string;
  /**
   * The type of the value. If `undefined`, the input is treated as JSON when it is valid JSON, and as plain
   * text otherwise. A text value stays text, so that a postcode does not become a number, but `plain` gives way to an
   * object or an array.
   */
  readonly kind: 'text' | 'JSON' | 'plain' | undefined;
  /**
   * A binary or large value that the editor has not loaded. If set, that value is saved unchanged and `text`
   * is ignored.
   */
  readonly unloaded: KeyWrite | undefined;
}

export interface EditorDraft extends DraftContent {
  /** The key's state when editing began. The write uses this state as its precondition. */
  readonly keyState: KeyState;
  /** The version of the sibling that the draft started from, or `undefined` if the siblings were merged. */
  readonly chosen?: string | undefined;
  /** The TTL in seconds, as the user typed it. If absent, the new value keeps the old value's expiry. */
  readonly seconds?: string;
  /** The tags, as the user typed them. If absent, the new value keeps the old value's tags. */
  readonly tagText?: string;
}

export interface DraftProps {
  readonly draft: EditorDraft;
  readonly change: (change: Partial<EditorDraft>) => void;
}

export const EMPTY_DRAFT: DraftContent = { text: '', kind: undefined, unloaded: undefined };

const isObjectOrArray = (text: string): boolean => /^\s*[[{]/.test(text) && isJson(text);

export function toEditable(json: string): DraftContent {
  const text = toPlainText(json);
  if (text !== undefined) return { ...EMPTY_DRAFT, text, kind: isObjectOrArray(text) ? 'text' : 'plain' };
  return { ...EMPTY_DRAFT, text: indentJson(json), kind: 'JSON' };
}

export const toDraftContent = (write: KeyWrite): DraftContent =>
  write.value === undefined ? { ...EMPTY_DRAFT, unloaded: write } : toEditable(write.value);

export const mergeSiblings = ({ values }: KeyState): string | undefined =>
  values.length > 1 ? mergeJsonLists(values.map(({ value = '' }) => value)) : undefined;

/** Creates the initial draft, before any user input. */
export function createDraft(keyState: KeyState): EditorDraft {
  const union = mergeSiblings(keyState);
  const last = keyState.values.at(-1);
  if (union !== undefined) return { keyState, ...toEditable(union) };
  if (!last) return { keyState, ...EMPTY_DRAFT };
  return { keyState, chosen: last.version, ...toDraftContent(last) };
}

export function describeKind({ kind, text }: DraftContent): string {
  if (kind === 'text' || kind === 'JSON') return kind;
  const readsAsJson = kind === 'plain' ? isObjectOrArray(text) : isJson(text);
  return readsAsJson ? 'JSON' : 'text';
}

export function getTtlMs({ seconds, keyState }: EditorDraft): number | undefined {
  if (seconds === '') return undefined;
  if (seconds !== undefined) return 1_000 * Number(seconds);
  // The user has not edited the TTL, so the old value's expiry applies.
  const { expiresAt } = keyState;
  return expiresAt === undefined ? undefined : Math.max(1, expiresAt - Date.now());
}

/** Without a TTL, only a new key takes the default of its bucket. */
export const staysPermanent = ({ keyState }: EditorDraft): boolean =>
  keyState.values.length > 0 && hasMetadata(keyState.policy);

function toJson(content: DraftContent): string {
  if (describeKind(content) === 'text') return JSON.stringify(content.text);
  if (isJson(content.text)) return compactJson(content.text);
  throw new RumeurError('VALUE_INVALID', 'the value is not valid JSON', {
    hint: 'fix it, or save it as text',
  });
}

/** @throws RumeurError */
export async function save(routeState: DataRouteState, draft: EditorDraft): Promise<void> {
  const { keyState, unloaded, tagText } = draft;
  const value = unloaded ? await fetchFullValue(routeState, keyState, unloaded) : toJson(draft);
  const tags = tagText === undefined ? await fetchTags(routeState, keyState) : parseTags(tagText);
  await routeState.client.call('set', [routeState.name, value], {
    ...buildWriteCondition(keyState),
    ttlMs: getTtlMs(draft) ?? (staysPermanent(draft) ? 'never' : undefined),
    ...(tags.length > 0 && { tags }),
  });
}
