import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { ErrorMessage, useAction } from '../base/use-action.tsx';
import { pluralize } from '../../src/reporting/format.ts';

interface Props {
  /** What is counted, in the singular. */
  readonly noun: string;
  readonly fetchCount: () => Promise<{ readonly count: number }>;
}

/** Counts on request, because a large count costs the peer too much to be polled. Give it a `key` to reset it. */
export function CountButton({ noun, fetchCount }: Props): VNode {
  const [total, setTotal] = useState<number | undefined>(undefined);
  const { isBusy, error, run } = useAction();
  const count = (): void =>
    run(async () => {
      const reply = await fetchCount();
      setTotal(reply.count);
    });
  return (
    <>
      <p class="actions">
        <button class="btn small" disabled={isBusy} onClick={count}>
          Count {noun}s
        </button>
        <output>{total !== undefined && pluralize(total, noun)}</output>
      </p>
      <ErrorMessage error={error} />
    </>
  );
}
