import type { VNode } from 'preact';
import { ErrorMessage } from '../base/use-action.tsx';
import { usePoll } from '../base/hooks.ts';
import { formatNumber } from '../../src/reporting/format.ts';
import { Form } from './form.tsx';
import { REFRESH_INTERVAL_MS } from './route-state.ts';
import { type KeyProps, formatWriter } from './key-state.ts';

export function CounterEditor({
  client,
  bucket,
  name,
  keyState,
  isBusy,
  isReadOnly,
  write,
}: KeyProps): VNode {
  // Fetch the counter's total instead of adding up the per-writer subtotals. One writer's subtotal may
  // already include the subtotals of other writers, so adding them up could count increments twice.
  const { value: sum, error } = usePoll(() => client.call('get', [name], { bucket }), REFRESH_INTERVAL_MS, [
    client,
    isBusy,
  ]);
  const subtotals = keyState.values.map((subtotal) => {
    const amount = Number(subtotal.value);
    return `${formatNumber(amount)} at ${formatWriter(subtotal)}`;
  });
  return (
    <>
      <p class="counted">{sum === undefined ? '…' : formatNumber(Number(sum))}</p>
      <p class="soft">{subtotals.join(', ')}</p>
      {!isReadOnly && (
        <Form
          class="one-line"
          onSend={({ event, by, bound }) => {
            const operation = event === 'decr' ? 'decr' : 'incr';
            const bounds = bound ? { [operation === 'decr' ? 'min' : 'max']: Number(bound) } : {};
            write(() => client.call(operation, [name, Number(by)], { bucket, ...bounds }));
          }}
        >
          <input name="by" type="number" aria-label="Amount" defaultValue="1" min="1" required />
          <input
            name="bound"
            type="number"
            aria-label="Bound that the counter must not cross"
            placeholder="no bound"
          />
          <button class="btn">Increment</button>
          <button class="btn" name="event" value="decr">
            Decrement
          </button>
        </Form>
      )}
      <ErrorMessage error={error} />
    </>
  );
}
