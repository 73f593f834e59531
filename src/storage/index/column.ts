const CHUNK = 2 ** 12;

/** Numbers of 32 bits, by a place that counts up. What lies below a place can be forgotten, and gives its memory back. */
export class Column {
  readonly #chunks = new Map<number, Uint32Array>();
  #last: Uint32Array | undefined;
  #end = 0;

  /** How many numbers were ever pushed: the place of the next one. */
  get end(): number {
    return this.#end;
  }

  push(value: number): void {
    const at = this.#end++ % CHUNK;
    if (at === 0 || this.#last === undefined)
      this.#chunks.set(Math.floor((this.#end - 1) / CHUNK), (this.#last = new Uint32Array(CHUNK)));
    this.#last[at] = value;
  }

  get(place: number): number {
    return this.#chunks.get(Math.floor(place / CHUNK))?.[place % CHUNK] ?? 0;
  }

  /** Nothing below this place is asked for any more. */
  forgetBelow(place: number): void {
    for (const number of this.#chunks.keys()) {
      if ((number + 1) * CHUNK > place) return;
      this.#chunks.delete(number);
    }
  }
}
