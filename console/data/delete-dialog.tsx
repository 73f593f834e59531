import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { Dialog } from '../base/dialog.js';
import { buildWriteCondition, formatPreview, type KeyProps, type KeyState } from './key-state.js';

const UNCONDITIONAL: Partial<Record<string, string>> = {
  counter: 'All goes that this peer has counted or heard of by then.',
  set: 'All members go that this peer has by then.',
};

/** What the question shows is what goes, whatever comes while it is open. */
export function DeleteDialog({ client, name, keyState, write }: KeyProps): VNode {
  const [meant, setMeant] = useState<KeyState | undefined>(undefined);
  return (
    <>
      {(keyState.values.length > 0 || keyState.more) && (
        <button type="button" class="btn small" onClick={() => setMeant(keyState)}>
          Delete…
        </button>
      )}
      {meant && (
        <Dialog title={`Delete ${name}?`} onClose={() => setMeant(undefined)}>
          <p>{UNCONDITIONAL[meant.policy] ?? <code>{meant.values.map(formatPreview).join(' and ')}</code>}</p>
          <div class="actions">
            <button class="btn">Keep it</button>
            <button
              class="btn main"
              onClick={() => write(() => client.call('delete', name, buildWriteCondition(meant)))}
            >
              Delete for everybody
            </button>
          </div>
        </Dialog>
      )}
    </>
  );
}
