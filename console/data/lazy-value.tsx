import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { Problem, useAction } from '../base/use-action.js';
import { size } from '../base/format.js';
import { BLANK, type Content, editable } from './editor-draft.js';
import type { Place } from './route-state.js';
import { type Seen, wholeOf, type Write } from './key-state.js';

/** With more characters a text field stalls at each key that is pressed. */
const MOST_EDITED = 100_000;
const FIRST_CHARACTERS = 600;
const FIRST_BYTES = 128;

interface Props {
  readonly place: Place;
  readonly seen: Seen;
  readonly value: Write;
  readonly isFinal: boolean;
  readonly change: (content: Content) => void;
}

/** Bytes, or a large value: fetched when somebody asks, and not kept. */
export function Unread({ place, seen, value, isFinal, change }: Props): VNode {
  const action = useAction();
  const [beginning, setBeginning] = useState('');
  const show = (whole: string | ArrayBuffer): void => {
    if (typeof whole !== 'string') setBeginning(hexOf(whole));
    else if (whole.length > MOST_EDITED)
      setBeginning(`${whole.slice(0, FIRST_CHARACTERS)}… (too large to edit here)`);
    else change(editable(whole));
  };
  const download = (whole: string | ArrayBuffer): void => {
    const href = URL.createObjectURL(new Blob([whole], { type: 'application/octet-stream' }));
    Object.assign(document.createElement('a'), {
      href,
      download: place.name + (typeof whole === 'string' ? '.json' : ''),
    }).click();
    URL.revokeObjectURL(href);
  };
  const fetching = (use: typeof show) => (): void => action.run(() => wholeOf(place, seen, value).then(use));
  return (
    <div class="unread">
      <p>
        {value.bytes === undefined ? 'A large value' : 'Bytes'}, {size(value.bytes ?? value.omitted ?? 0)}
      </p>
      {beginning && <code>{beginning}</code>}
      <div class="actions">
        <button type="button" class="btn small" onClick={fetching(show)}>
          Show
        </button>
        <button type="button" class="btn small" onClick={fetching(download)}>
          Download
        </button>
        {!isFinal && (
          <button type="button" class="btn small" onClick={() => change(BLANK)}>
            Replace
          </button>
        )}
      </div>
      <Problem error={action.error} />
    </div>
  );
}

const hexOf = (bytes: ArrayBuffer): string =>
  Array.from(new Uint8Array(bytes.slice(0, FIRST_BYTES)), (byte) => byte.toString(16).padStart(2, '0')).join(
    ' ',
  ) + (bytes.byteLength > FIRST_BYTES ? ' …' : '');
