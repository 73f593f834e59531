import { crc32 } from 'node:zlib';
import { RumeurError } from '../data/base/errors.js';
import type { AnswerRow, LeaderOp } from '../data/deed.js';

/** How long it is remembered what a write with an id of its caller has come to, milliseconds. */
export const REMEMBERED_MS = 600_000;
/** Results of all of them together: more are not remembered, as each head of the log tells them. */
const MOST = 20_000;

/** What a write has come to, under the id that its caller gave it. */
export interface Answer {
  readonly id: string;
  /** Milliseconds since 1970. */
  readonly at: number;
  /** Tells one write from another: a sum of what was asked for. */
  readonly about: number;
  /** One for each op. */
  readonly results: readonly AnswerRow[];
}

/** The answers of the last ten minutes, as long as there are not too many. */
export class Answers {
  readonly #byId = new Map<string, Answer>();
  #size = 0;

  constructor(answers: Iterable<Answer> = []) {
    for (const answer of answers) this.add(answer);
  }

  get(id: string, now: number): Answer | undefined {
    const answer = this.#byId.get(id);
    return answer && now - answer.at <= REMEMBERED_MS ? answer : undefined;
  }

  add(answer: Answer): void {
    this.#delete(answer.id);
    this.#byId.set(answer.id, answer);
    this.#size += answer.results.length;
    for (const { id, at } of this.#byId.values()) {
      if (id === answer.id || (this.#size <= MOST && answer.at - at <= REMEMBERED_MS)) return;
      this.#delete(id);
    }
  }

  #delete(id: string): void {
    this.#size -= this.#byId.get(id)?.results.length ?? 0;
    this.#byId.delete(id);
  }

  all(): Answer[] {
    return [...this.#byId.values()];
  }
}

/** See `Answer.about`. */
export const aboutOf = (bucket: string, ops: readonly LeaderOp[]): number =>
  ops.reduce((sum, op) => crc32(JSON.stringify([op.key, contentOf(op)]), sum), crc32(bucket));

function contentOf(op: LeaderOp): unknown {
  if ('members' in op) return [op.areIn, op.members];
  return 'value' in op ? op.value : 'increment' in op ? op.increment : [op.endsAt];
}

export const misused = (id: string): RumeurError =>
  new RumeurError('ARGUMENT_INVALID', `the id ${JSON.stringify(id)} was used for another write`, {
    hint: 'take a new id for each write, and the same one only to ask again',
  });
