import type { VNode } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { formatElapsed, pluralize } from '../base/format.js';
import { SiblingPicker } from './sibling-picker.js';
import {
  type EditorDraft,
  createDraft,
  type DraftProps,
  describeKind,
  save,
  parseTags,
  getTtlMs,
} from './editor-draft.js';
import { Form, VERBATIM } from './form.js';
import { formatPreview, type KeyProps, type KeyState, getStateVersion, formatWriter } from './key-state.js';
import { LazyValue } from './lazy-value.js';

const MAX_ROWS = 14;

/** What was typed is there again when one comes back to its key, with its condition. */
const unsaved = new Map<string, EditorDraft>();

function useUnsaved(
  id: string,
): [EditorDraft | undefined, (change: (former: EditorDraft | undefined) => EditorDraft | undefined) => void] {
  const [, redraw] = useState({});
  return [
    unsaved.get(id),
    (change) => {
      const draft = change(unsaved.get(id));
      if (draft) unsaved.set(id, draft);
      else unsaved.delete(id);
      redraw({});
    },
  ];
}

/** It follows the key until something is changed in it; from then on only its writer moves the text, or the condition. */
export function Editor(props: KeyProps): VNode {
  const { keyState, write, isBusy } = props;
  const [own, setOwn] = useUnsaved(`${props.bucket}/${props.name}`);
  const draft = useMemo(() => own ?? createDraft(keyState), [own, keyState]);
  const change = (changes: Partial<EditorDraft>): void =>
    setOwn((former) => ({ ...(former ?? draft), ...changes }));
  const { values, policy } = draft.keyState;
  const isFinal = policy === 'fww' && values.length > 0;
  const send = async (): Promise<void> => {
    await save(props, draft);
    // What was typed while it was on its way stays.
    setOwn((latest) => (latest === draft ? undefined : latest));
  };
  return (
    <Form class={own ? 'editor unsaved' : 'editor'} onSend={() => isBusy || write(send)}>
      {values.length > 1 && <SiblingPicker draft={draft} change={change} />}
      {values.length === 0 && <p class="soft">There is no value under this key.</p>}
      {draft.unread ? (
        <LazyValue
          key={draft.unread.version}
          routeState={props}
          keyState={draft.keyState}
          value={draft.unread}
          isFinal={isFinal}
          change={change}
        />
      ) : (
        <textarea
          aria-label="Value"
          {...VERBATIM}
          rows={draft.text.length > 600 ? MAX_ROWS : 2 + draft.text.split('\n', MAX_ROWS - 2).length}
          readOnly={isFinal}
          value={draft.text}
          onInput={({ currentTarget }) => change({ text: currentTarget.value })}
        />
      )}
      {!isBusy && getStateVersion(keyState) !== getStateVersion(draft.keyState) && (
        <ConcurrentChange keyState={keyState} draft={draft} change={change} />
      )}
      {isFinal ? (
        <small>The first write stays: it can be neither changed nor deleted.</small>
      ) : (
        <>
          <MetadataFields draft={draft} change={change} />
          <div class="actions">
            <button class="btn main">{isBusy ? 'Saving…' : getSaveLabel(draft)}</button>
            {own && (
              <button type="button" class="btn" onClick={() => setOwn(() => undefined)}>
                Discard
              </button>
            )}
            <small>
              {values.length > 1
                ? 'Writes that came meanwhile are kept.'
                : `Only if ${policy === 'leader' ? 'the leader' : 'this peer'} has nothing newer.`}
            </small>
          </div>
        </>
      )}
    </Form>
  );
}

function getSaveLabel(draft: EditorDraft): string {
  const { values } = draft.keyState;
  if (values.length > 1) return 'Save for everybody';
  const lost = (values[0]?.tags ?? 0) - parseTags(draft).length;
  return lost > 0 ? `Save and drop ${pluralize(lost, 'tag')}` : 'Save';
}

const ConcurrentChange = ({
  keyState,
  draft,
  change,
}: DraftProps & { readonly keyState: KeyState }): VNode => (
  <div class="meanwhile">
    <b role="alert">{keyState.values.length > 0 ? 'It has changed meanwhile' : 'It is gone meanwhile'}</b>
    {keyState.values.map((write) => (
      <p key={write.version}>
        <code>{write.value ?? formatPreview(write)}</code> by {formatWriter(write)}
      </p>
    ))}
    {keyState.endsAt !== undefined && draft.seconds === undefined && (
      <p>
        It ends in {formatElapsed(keyState.endsAt - Date.now())}. So will yours, unless you say otherwise
        below.
      </p>
    )}
    {keyState.policy !== 'fww' && !draft.unread && (
      <button
        type="button"
        class="btn small"
        onClick={({ currentTarget }) => {
          currentTarget.form?.querySelector('textarea')?.focus();
          change({ keyState });
        }}
      >
        Seen, go on with mine
      </button>
    )}
  </div>
);

/** What is said beside the value. */
function MetadataFields({ draft, change }: DraftProps): VNode {
  const { policy, values } = draft.keyState;
  const [ttlMs, tags] = [getTtlMs(draft), values[0]?.tags];
  // A field that counts down cannot be typed in.
  const [held, setHeld] = useState<string | undefined>(undefined);
  const seconds = draft.seconds ?? held ?? (ttlMs === undefined ? '' : String(Math.ceil(ttlMs / 1_000)));
  return (
    <div class="value-terms">
      {!draft.unread && (
        <label>
          <small>Kind</small>
          <select
            value={describeKind(draft)}
            onChange={({ currentTarget }) => change({ kind: currentTarget.value as EditorDraft['kind'] })}
          >
            <option>text</option>
            <option>JSON</option>
          </select>
        </label>
      )}
      {(policy === 'lww' || policy === 'leader') && (
        <label>
          <small>Ends in seconds</small>
          <input
            type="number"
            min="1"
            placeholder="never"
            value={seconds}
            onFocus={() => setHeld(seconds)}
            onBlur={() => setHeld(undefined)}
            onInput={({ currentTarget }) => {
              setHeld(undefined);
              change({ seconds: currentTarget.value });
            }}
          />
        </label>
      )}
      {(tags !== undefined || draft.tags !== undefined) && (
        <label class="whole-line">
          <small>
            It has {pluralize(tags ?? 0, 'tag')}. Peers keep no names of tags: type those that are to stay,
            with commas between.
          </small>
          <input
            {...VERBATIM}
            value={draft.tags ?? ''}
            onInput={({ currentTarget }) => change({ tags: currentTarget.value })}
          />
        </label>
      )}
    </div>
  );
}
