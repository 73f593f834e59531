import type { VNode } from 'preact';
import type { Trace } from '../../src/contract/schemas/diagnostics.ts';
import { formatExactTime } from '../base/format-time.ts';
import { href } from '../base/route.ts';
import type { Outcome } from '../data/conflicts.ts';

/** Says which write has taken the place of the selected one, why, and when each was made. */
export function WriteOutcome({
  trace,
  outcome,
}: {
  readonly trace: Trace;
  readonly outcome: Outcome;
}): VNode {
  const { verdict, winner, sentence } = outcome;
  return (
    <p class={verdict === 'lost' ? 'outcome conflict' : 'outcome soft'}>
      {sentence}{' '}
      {trace.writtenAt !== undefined &&
        typeof winner?.time === 'number' &&
        `By the clocks of their writers, this one is from ${formatExactTime(trace.writtenAt)}, and that one from ${formatExactTime(winner.time)}. `}
      <a class="link" href={href(['data', trace.bucket, trace.key ?? ''])}>
        Open the key
      </a>
    </p>
  );
}
