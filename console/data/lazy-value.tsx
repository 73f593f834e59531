import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { ErrorMessage, useAction } from '../base/use-action.tsx';
import { formatSize } from '../../src/reporting/format.ts';
import { EMPTY_DRAFT, type DraftContent, toEditable } from './editor-draft.ts';
import type { DataRouteState } from './route-state.ts';
import { type KeyState, fetchFullValue, type KeyWrite } from './key-state.ts';
import { bytesFromJson, isBinaryText } from '../../src/model/base/stored-value.ts';

/** Larger values cannot be edited, because the text area would lag on every keystroke. */
const MAX_EDITABLE_BYTES = 100_000;
const FIRST_CHARACTERS = 600;
const FIRST_BYTES = 128;

interface Props {
  readonly routeState: DataRouteState;
  readonly keyState: KeyState;
  readonly value: KeyWrite;
  readonly isLocked: boolean;
  readonly change: (content: DraftContent) => void;
}

/** Shows a binary or large value. The value is fetched only when the user asks for it, and is not cached. */
export function LazyValue({ routeState, keyState, value, isLocked, change }: Props): VNode {
  const action = useAction();
  const [beginning, setBeginning] = useState('');
  const show = (whole: string | ArrayBuffer): void => {
    if (typeof whole !== 'string') {
      setBeginning(formatHex(whole));
    } else if (whole.length > MAX_EDITABLE_BYTES) {
      setBeginning(`${whole.slice(0, FIRST_CHARACTERS)}… (too large to edit here)`);
    } else {
      change(toEditable(whole));
    }
  };
  const download = (whole: string | ArrayBuffer): void => {
    const href = URL.createObjectURL(new Blob([whole], { type: 'application/octet-stream' }));
    const link = document.createElement('a');
    link.href = href;
    link.download = typeof whole === 'string' ? `${routeState.name}.json` : routeState.name;
    link.click();
    URL.revokeObjectURL(href);
  };
  const fetchThen = (use: typeof show): void =>
    action.run(() => fetchFullValue(routeState, keyState, value).then(toContent).then(use));
  return (
    <div class="lazy-value">
      <p>
        {value.bytes === undefined ? 'A large value' : 'Bytes'},{' '}
        {formatSize(value.bytes ?? value.omitted ?? 0)}
      </p>
      {beginning && <code>{beginning}</code>}
      <div class="actions">
        <button type="button" class="btn small" onClick={() => fetchThen(show)}>
          Show
        </button>
        <button type="button" class="btn small" onClick={() => fetchThen(download)}>
          Download
        </button>
        {!isLocked && (
          <button type="button" class="btn small" onClick={() => change(EMPTY_DRAFT)}>
            Replace
          </button>
        )}
      </div>
      <ErrorMessage error={action.error} />
    </div>
  );
}

function formatHex(bytes: ArrayBuffer): string {
  const shown = new Uint8Array(bytes.slice(0, FIRST_BYTES));
  const parts = Array.from(shown, (byte) => byte.toString(16).padStart(2, '0'));
  if (bytes.byteLength > FIRST_BYTES) parts.push('…');
  return parts.join(' ');
}

const toContent = (stored: string): string | ArrayBuffer =>
  isBinaryText(stored) ? new Uint8Array(bytesFromJson(stored)).buffer : stored;
