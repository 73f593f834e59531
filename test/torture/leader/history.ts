/** What a key holds; `null` is nothing. */
export type Value = number | null;

export type Op =
  | { readonly do: 'read' | 'delete' }
  | { readonly do: 'set' | 'incr'; readonly value: number }
  | { readonly do: 'swap'; readonly value: number; readonly from: Value };

/** Of a read the value, of `incr` the sum, of a delete whether it found one, of `set` and `swap` whether they wrote. */
export type Answer = Value | boolean;

/** A call on one key, with the times of its caller. One that was surely not done is left out of what is checked. */
export interface Call {
  readonly op: Op;
  readonly begin: number;
  readonly end: number;
  /** Without one it may be done at any time after its beginning, also after its end, or never. */
  readonly answer?: Answer;
}

/** What one copy would do that served one call after the other. */
export function apply(held: Value, op: Op): [held: Value, answer: Answer] {
  switch (op.do) {
    case 'read':
      return [held, held];
    case 'delete':
      return [null, held !== null];
    case 'set':
      return [op.value, true];
    case 'incr':
      return [(held ?? 0) + op.value, (held ?? 0) + op.value];
    case 'swap':
      return held === op.from ? [op.value, true] : [held, false];
  }
}
