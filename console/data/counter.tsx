import type { VNode } from 'preact';
import { Problem } from '../base/use-action.js';
import { usePoll } from '../base/hooks.js';
import { figure } from '../base/format.js';
import { Form } from './form.js';
import { LIVE_MS } from './route-state.js';
import { type KeyProps, writerOf } from './key-state.js';

export function Counter({ client, bucket, name, seen, isBusy, write }: KeyProps): VNode {
  // The parts need not add up to it: one may have taken over others.
  const { value: sum, error } = usePoll(() => client.call<number | null>('get', name, { bucket }), LIVE_MS, [
    client,
    isBusy,
  ]);
  return (
    <>
      <p class="counted">{sum === undefined ? '…' : figure(sum ?? 0)}</p>
      <p class="soft">
        {seen.values.map((part) => `${figure(Number(part.value))} at ${writerOf(part)}`).join(', ')}
      </p>
      <Form
        class="one-line"
        onSend={({ event = 'incr', by }) => write(() => client.call(event, name, Number(by), { bucket }))}
      >
        <input name="by" type="number" aria-label="By how much" defaultValue="1" min="1" required />
        <button class="btn">Count up</button>
        <button class="btn" name="event" value="decr">
          Count down
        </button>
      </Form>
      <Problem error={error} />
    </>
  );
}
