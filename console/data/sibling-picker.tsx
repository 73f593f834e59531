import type { VNode } from 'preact';
import { StatusIcon } from '../base/status-icon.js';
import {
  type DraftContent,
  toDraftContent,
  type DraftProps,
  toEditable,
  mergeSiblings,
} from './editor-draft.js';
import { formatPreview, type ValueContent, formatTime, formatWriter } from './key-state.js';

/** The values that stand side by side, to begin with one of them. */
export function SiblingPicker({ draft, change }: DraftProps): VNode {
  const { values } = draft.keyState;
  const union = mergeSiblings(draft.keyState);
  const choice = (
    chosen: string | undefined,
    held: ValueContent,
    about: string,
    content: () => DraftContent,
  ): VNode => (
    <label key={chosen}>
      <input
        type="radio"
        name="choice"
        checked={chosen === draft.chosen}
        onChange={() => change({ chosen, ...content() })}
      />
      <code>{formatPreview(held)}</code>
      <small>{about}</small>
    </label>
  );
  return (
    <fieldset class="choices">
      <legend class="both actions">
        <StatusIcon state="both" size={16} />
        {values.length} values. Which one should stand?
      </legend>
      {values.map((write) =>
        choice(write.version, write, `${formatWriter(write)}, ${formatTime(write.time as number)}`, () =>
          toDraftContent(write),
        ),
      )}
      {union !== undefined &&
        choice(undefined, { value: union }, 'joined; you can edit it below', () => toEditable(union))}
    </fieldset>
  );
}
