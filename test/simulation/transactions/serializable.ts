/** The value of a key. `null` means that the key is absent. */
export type ModelValue = number | null;

/** One read or write of a transaction, with the result that the client saw, if any. */
export type ModelAccess = { readonly key: string } & (
  | { readonly is: ModelValue }
  | { readonly isNot: ModelValue }
  | { readonly set: ModelValue }
  | { readonly add: number; readonly sum?: number | undefined }
);

export interface ModelTransaction {
  readonly begin: number;
  /** `Infinity` if the outcome is unknown. Such a transaction may take effect at any later time, or never. */
  readonly end: number;
  readonly accesses: readonly ModelAccess[];
}

export type ModelState = Readonly<Record<string, ModelValue>>;

/**
 * Returns whether some serial order of the transactions respects real time and produces every result.
 *
 * Strict serializability is linearizability with the whole database as one object, so the search uses the
 * algorithm of Wing and Gong with Lowe's memoization. It sees only what the clients saw.
 */
export function isStrictlySerializable(initial: ModelState, history: readonly ModelTransaction[]): boolean {
  const tried = new Set<string>();

  function search(left: readonly (ModelTransaction & { id: number })[], state: ModelState): boolean {
    const firstEnd = Math.min(...left.map(({ end }) => end));
    if (firstEnd === Infinity) return true;
    const node = JSON.stringify([left.map(({ id }) => id), state]);
    if (tried.has(node)) return false;
    tried.add(node);
    return left.some(({ begin, accesses }, i) => {
      // A transaction cannot precede one that ended before it began.
      if (begin > firstEnd) return false;
      const next = apply(state, accesses);
      return next && search(left.toSpliced(i, 1), next);
    });
  }

  return search(
    history.map((transaction, id) => ({ ...transaction, id })),
    initial,
  );
}

/** Returns the next state, or `false` if a result contradicts this state. */
function apply(before: ModelState, accesses: readonly ModelAccess[]): ModelState | false {
  const state = { ...before };
  for (const access of accesses) {
    const value = state[access.key] ?? null;
    if ('is' in access && value !== access.is) return false;
    if ('isNot' in access && value === access.isNot) return false;
    if ('set' in access) state[access.key] = access.set;
    if (!('add' in access)) continue;
    const sum = (value ?? 0) + access.add;
    if (access.sum !== undefined && access.sum !== sum) return false;
    state[access.key] = sum;
  }
  return state;
}
