import type { VNode } from 'preact';
import { formatExactTime } from '../base/format-time.ts';
import { StatusIcon } from '../base/status-icon.tsx';
import {
  type DraftContent,
  toDraftContent,
  type DraftProps,
  toEditable,
  mergeSiblings,
} from './editor-draft.ts';
import { formatPreview, type ValueContent, formatWriter } from './key-state.ts';

/**
 * Lets the user choose which sibling (concurrent value of the key) to use as the initial content of the
 * draft.
 */
export function SiblingPicker({ draft, change }: DraftProps): VNode {
  const { values } = draft.keyState;
  const union = mergeSiblings(draft.keyState);
  const choice = (
    chosen: string | undefined,
    preview: ValueContent,
    caption: string,
    content: () => DraftContent,
  ): VNode => (
    <label key={chosen}>
      <input
        type="radio"
        name="choice"
        checked={chosen === draft.chosen}
        onChange={() => change({ chosen, ...content() })}
      />
      <code>{formatPreview(preview)}</code>
      <small>{caption}</small>
    </label>
  );
  return (
    <fieldset class="choices">
      <legend class="conflict actions">
        <StatusIcon state="conflict" size={16} />
        {values.length} concurrent values. Choose one to keep.
      </legend>
      {values.map((write) => {
        const caption = `${formatWriter(write)}, ${formatExactTime(write.time as number)}`;
        return choice(write.version, write, caption, () => toDraftContent(write));
      })}
      {union !== undefined &&
        choice(undefined, { value: union }, 'merged; you can edit it below', () => toEditable(union))}
    </fieldset>
  );
}
