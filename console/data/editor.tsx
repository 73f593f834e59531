import type { VNode } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { formatElapsed } from '../../src/reporting/format.ts';
import { usePoll } from '../base/hooks.ts';
import { SiblingPicker } from './sibling-picker.tsx';
import {
  type EditorDraft,
  createDraft,
  type DraftProps,
  describeKind,
  save,
  getTtlMs,
  staysPermanent,
} from './editor-draft.ts';
import { Form, TTL_SECONDS, VERBATIM } from './form.tsx';
import {
  fetchTags,
  hasMetadata,
  formatPreview,
  type KeyProps,
  type KeyState,
  getStateVersion,
  formatWriter,
} from './key-state.ts';
import { LazyValue } from './lazy-value.tsx';
import { getViewId } from './route-state.ts';
import { formatTags } from './tag-text.ts';

const MAX_ROWS = 14;
/** Longer text probably wraps, so its line breaks do not show how many rows it needs. */
const LONG_TEXT_LENGTH = 600;

function countRows(text: string): number {
  if (text.length > LONG_TEXT_LENGTH) return MAX_ROWS;
  return Math.min(MAX_ROWS, text.split('\n').length + 2);
}

/** Unsaved drafts by peer, bucket and key. A draft and its precondition are kept here while the user looks at other keys. */
const unsaved = new Map<string, EditorDraft>();

type DraftChange = (previous: EditorDraft | undefined) => EditorDraft | undefined;

function useUnsaved(id: string): [EditorDraft | undefined, (change: DraftChange) => void] {
  const [, redraw] = useState({});
  const update = (change: DraftChange): void => {
    const draft = change(unsaved.get(id));
    if (draft) unsaved.set(id, draft);
    else unsaved.delete(id);
    // A new object always counts as a change of state.
    redraw({});
  };
  return [unsaved.get(id), update];
}

/**
 * The value editor. It shows the key's live value until the user starts editing. From then on, remote updates
 * no longer change the text or the write's precondition.
 */
export function Editor(props: KeyProps): VNode {
  const { keyState, write, isBusy, isReadOnly } = props;
  const [edited, setEdited] = useUnsaved(`${getViewId(props)}/${props.name}`);
  const draft = useMemo(() => edited ?? createDraft(keyState), [edited, keyState]);
  const change = (changes: Partial<EditorDraft>): void =>
    setEdited((previous) => ({ ...(previous ?? draft), ...changes }));
  const { values, policy } = draft.keyState;
  const isFinal = policy === 'fww' && values.length > 0;
  const isLocked = isFinal || isReadOnly;
  const send = async (): Promise<void> => {
    await save(props, draft);
    // Keep any edits made while the save was in flight.
    setEdited((latest) => (latest === draft ? undefined : latest));
  };
  const submit = (): void => {
    if (!isBusy && !isLocked) write(send);
  };
  return (
    <Form class={edited ? 'editor unsaved' : 'editor'} onSend={submit}>
      {values.length > 1 && <SiblingPicker draft={draft} change={change} />}
      {values.length === 0 && <p class="soft">This key has no value.</p>}
      {draft.unloaded ? (
        <LazyValue
          key={draft.unloaded.version}
          routeState={props}
          keyState={draft.keyState}
          value={draft.unloaded}
          isLocked={isLocked}
          change={change}
        />
      ) : (
        <textarea
          aria-label="Value"
          {...VERBATIM}
          rows={countRows(draft.text)}
          readOnly={isLocked}
          value={draft.text}
          onInput={({ currentTarget }) => change({ text: currentTarget.value })}
        />
      )}
      {!isBusy && getStateVersion(keyState) !== getStateVersion(draft.keyState) && (
        <ConcurrentChange keyState={keyState} draft={draft} change={change} />
      )}
      {isFinal ? (
        <small>The first write wins: this value cannot be changed or deleted.</small>
      ) : (
        <MetadataFields draft={draft} change={change} routeState={props} />
      )}
      {!isLocked && (
        <div class="actions">
          <button class="btn main">{isBusy ? 'Saving…' : getSaveLabel(draft)}</button>
          {edited && (
            <button type="button" class="btn" onClick={() => setEdited(() => undefined)}>
              Discard
            </button>
          )}
          <small>{describeSaveCondition(draft.keyState)}</small>
        </div>
      )}
    </Form>
  );
}

function describeSaveCondition({ values, policy }: KeyState): string {
  if (values.length > 1) return 'Concurrent writes are kept as siblings.';
  const checker = policy === 'leader' ? 'the leader' : 'this peer';
  return `Saves only if ${checker} has no newer value.`;
}

const getSaveLabel = ({ keyState }: EditorDraft): string =>
  keyState.values.length > 1 ? 'Save and resolve' : 'Save';

const ConcurrentChange = ({
  keyState,
  draft,
  change,
}: DraftProps & { readonly keyState: KeyState }): VNode => (
  <div class="concurrent-change">
    <b role="alert">{keyState.values.length > 0 ? 'The value has changed' : 'The value no longer exists'}</b>
    {keyState.values.map((write) => (
      <p key={write.version}>
        <code>{write.value ?? formatPreview(write)}</code> by {formatWriter(write)}
      </p>
    ))}
    {keyState.expiresAt !== undefined && draft.seconds === undefined && (
      <p>
        It expires in {formatElapsed(keyState.expiresAt - Date.now())}. Your value will too, unless you set a
        TTL below.
      </p>
    )}
    {keyState.policy !== 'fww' && !draft.unloaded && (
      <button
        type="button"
        class="btn small"
        onClick={({ currentTarget }) => {
          currentTarget.form?.querySelector('textarea')?.focus();
          change({ keyState });
        }}
      >
        Keep my version
      </button>
    )}
  </div>
);

/** Inputs for the value's type, TTL and tags. */
function MetadataFields({
  draft,
  change,
  routeState,
}: DraftProps & { readonly routeState: KeyProps }): VNode {
  const { policy, values } = draft.keyState;
  const ttlMs = getTtlMs(draft);
  const { ephemeral } = values[0] ?? {};
  // Freeze the TTL countdown while the field has focus, so that the user can type.
  const [frozen, setFrozen] = useState<string | undefined>(undefined);
  const countdown = ttlMs === undefined ? '' : String(Math.ceil(ttlMs / 1_000));
  const seconds = draft.seconds ?? frozen ?? countdown;
  return (
    <fieldset class="metadata" disabled={routeState.isReadOnly}>
      {!draft.unloaded && (
        <label>
          <small>Type</small>
          <select
            value={describeKind(draft)}
            onChange={({ currentTarget }) => change({ kind: currentTarget.value as EditorDraft['kind'] })}
          >
            <option>text</option>
            <option>JSON</option>
          </select>
        </label>
      )}
      {hasMetadata(policy) && (
        <label>
          <small>TTL in seconds</small>
          <input
            {...TTL_SECONDS}
            min="1"
            placeholder={staysPermanent(draft) ? 'none' : 'default'}
            value={seconds}
            onFocus={() => setFrozen(seconds)}
            onBlur={() => setFrozen(undefined)}
            onInput={({ currentTarget }) => {
              setFrozen(undefined);
              change({ seconds: currentTarget.value });
            }}
          />
        </label>
      )}
      {hasMetadata(policy) && <TagField {...{ draft, change, routeState }} />}
      {ephemeral && (
        <small class="whole-line warning">
          This key is ephemeral. Once you save it, it no longer disappears with its writer.
        </small>
      )}
    </fieldset>
  );
}

function TagField({ draft, change, routeState }: DraftProps & { readonly routeState: KeyProps }): VNode {
  const [write] = draft.keyState.values;
  const load = async () => ({ write, tags: await fetchTags(routeState, draft.keyState) });
  const { value: loaded } = usePoll(load, Infinity, [write?.version]);
  const text = draft.tagText ?? formatTags(loaded?.tags ?? []);
  // An edit of another version's tags would drop those that the user has not seen.
  const isOutdated = draft.tagText === undefined && loaded?.write?.version !== write?.version;
  return (
    <label class="whole-line">
      <small>Tags, separated by commas</small>
      <input
        placeholder="none"
        value={text}
        readOnly={isOutdated}
        {...VERBATIM}
        onInput={({ currentTarget }) => change({ tagText: currentTarget.value })}
      />
    </label>
  );
}
