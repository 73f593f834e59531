import type { VNode } from 'preact';
import { Sign } from '../base/status-icon.js';
import { type Content, contentOf, type DraftProps, editable, unionOf } from './editor-draft.js';
import { glimpse, type Held, moment, writerOf } from './key-state.js';

/** The values that stand side by side, to begin with one of them. */
export function Choices({ draft, change }: DraftProps): VNode {
  const { values } = draft.seen;
  const union = unionOf(draft.seen);
  const choice = (chosen: string | undefined, held: Held, about: string, content: () => Content): VNode => (
    <label key={chosen}>
      <input
        type="radio"
        name="choice"
        checked={chosen === draft.chosen}
        onChange={() => change({ chosen, ...content() })}
      />
      <code>{glimpse(held)}</code>
      <small>{about}</small>
    </label>
  );
  return (
    <fieldset class="choices">
      <legend class="both actions">
        <Sign state="both" size={16} />
        {values.length} values. Which one should stand?
      </legend>
      {values.map((write) =>
        choice(write.version, write, `${writerOf(write)}, ${moment(write.time as number)}`, () =>
          contentOf(write),
        ),
      )}
      {union !== undefined &&
        choice(undefined, { value: union }, 'joined; you can edit it below', () => editable(union))}
    </fieldset>
  );
}
