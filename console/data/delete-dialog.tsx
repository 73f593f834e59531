import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { CancelButton, Dialog } from '../base/dialog.tsx';
import { buildWriteCondition, formatPreview, type KeyProps, type KeyState } from './key-state.ts';

const UNCONDITIONAL_DELETE_NOTES: Partial<Record<string, string>> = {
  counter: 'This deletes all increments that this peer has received so far.',
  set: 'This deletes all members that this peer has received so far.',
};

/** Deletes only the values shown in the dialog, even if the key changes while the dialog is open. */
export function DeleteDialog({ client, name, keyState, write }: KeyProps): VNode {
  const [target, setTarget] = useState<KeyState | undefined>(undefined);
  return (
    <>
      {(keyState.values.length > 0 || keyState.more) && (
        <button type="button" class="btn small" onClick={() => setTarget(keyState)}>
          Delete…
        </button>
      )}
      {target && (
        <Dialog title={`Delete ${name}?`} onClose={() => setTarget(undefined)}>
          <p>
            {UNCONDITIONAL_DELETE_NOTES[target.policy] ?? (
              <code>{target.values.map(formatPreview).join(' and ')}</code>
            )}
          </p>
          <div class="actions">
            <CancelButton />
            <button
              class="btn main"
              onClick={() => write(() => client.call('delete', [name], buildWriteCondition(target)))}
            >
              Delete on all peers
            </button>
          </div>
        </Dialog>
      )}
    </>
  );
}
