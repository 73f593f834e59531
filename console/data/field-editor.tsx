import type { VNode } from 'preact';
import { RumeurError } from '../../src/model/base/errors.ts';
import { isJson } from '../../src/model/base/is-json.ts';
import { Form, VERBATIM } from './form.tsx';
import type { KeyProps, KeyState } from './key-state.ts';

const POLICIES_WITH_PATCHES = ['record', 'lww', 'leader'];

/** A large value is not loaded, so only the peer knows whether it is an object. */
export function mayHaveFields({ policy, values: [write] }: KeyState): boolean {
  if (!write || write.ephemeral || !POLICIES_WITH_PATCHES.includes(policy)) return false;
  return write.omitted !== undefined || write.value?.startsWith('{') === true;
}

/** Sets or removes one field. Unlike a save, it succeeds while others change the rest of the object. */
export function FieldEditor({ client, bucket, name, write }: KeyProps): VNode {
  const set = async (field: string, text: string): Promise<unknown> => {
    if (!isJson(text)) {
      throw new RumeurError('VALUE_INVALID', 'the value of the field is not JSON', {
        hint: 'put text in double quotes',
      });
    }
    return client.call('patch', [name, `{${JSON.stringify(field)}:${text}}`], { bucket });
  };
  const remove = (field: string): Promise<unknown> =>
    client.call('patch', [name, '{}'], { bucket, remove: [field] });
  return (
    <Form
      class="metadata"
      onSend={({ event, field = '', text = '' }) =>
        write(() => (event === 'remove' ? remove(field) : set(field, text)))
      }
    >
      <label>
        <small>Change one field</small>
        <input name="field" placeholder="name" required {...VERBATIM} />
      </label>
      <label>
        <small>To this JSON</small>
        <input name="text" {...VERBATIM} />
      </label>
      <button class="btn">Set field</button>
      <button class="btn" name="event" value="remove">
        Remove field
      </button>
    </Form>
  );
}
