/** How long it is remembered what a write with an id of its caller has come to, milliseconds. */
const REMEMBERED_MS = 600_000;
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

export interface AnswerRow {
  readonly found: boolean;
  /** The write, as `origin.seq`, and its stamp; absent when nothing was written. */
  readonly dot?: string;
  readonly stamp?: string;
  /** What a counter has come to. */
  readonly sum?: number;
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
