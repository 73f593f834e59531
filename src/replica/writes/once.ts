import { RumeurError } from '../../data/base/errors.js';
import { dotFromText, dotToText } from '../../data/dot.js';
import type { AnswerRow } from '../../data/deed.js';
import { counterValue } from '../../data/policies/counter.js';
import { stampFromText, stampToText, STAMP_ZERO } from '../../data/stamp.js';
import { type Answer, aboutOf, Answers, misused } from '../answers.js';
import type { LocalWrite, OpResult, Written } from '../step.js';
import type { Turn } from '../turn.js';

/**
 * A write that carries an id of its caller is made once: whoever did not hear the answer asks again, and gets the same one. It is stored in
 * one commit with the write, so neither is there without the other.
 */
export class Once {
  readonly #answers: Answers;

  constructor(stored: readonly Answer[]) {
    this.#answers = new Answers(stored);
  }

  /** @param act makes the write, if it has not been made yet */
  answer(
    turn: Turn,
    id: string,
    { bucket, ops }: LocalWrite,
    isCounter: boolean,
    act: () => Written,
  ): Written {
    const about = aboutOf(bucket, ops);
    const known = this.#answers.get(id, turn.wall);
    if (known && known.about !== about) return misused(id);
    if (known) return known.results.map((row, i) => resultOf(row, ops[i]?.key ?? ''));
    const written = act();
    if (written instanceof RumeurError) return written;
    const answer = { id, at: turn.wall, about, results: written.map((result) => rowOf(result, isCounter)) };
    this.#answers.add(answer);
    turn.remember(answer);
    return written;
  }
}

const rowOf = ({ found, entry, cell }: OpResult, isCounter: boolean): AnswerRow => ({
  found,
  ...(entry ? { dot: dotToText(entry), stamp: stampToText(entry.stamp) } : {}),
  ...(isCounter ? { sum: counterValue(cell) } : {}),
});

/** As the write itself gave it, but for what stands under the key by now. */
function resultOf({ found, dot, stamp, sum }: AnswerRow, key: string): OpResult {
  const again = { found, cell: [], ...(sum === undefined ? {} : { sum }) };
  if (dot === undefined) return again;
  const written = stampFromText(stamp ?? '') ?? STAMP_ZERO;
  return { ...again, entry: { ...dotFromText(dot), key, stamp: written, value: null, check: 0 } };
}
