/** A failed invariant. Plan reduction keeps only plans that fail with the same `kind`. */
export class Violation extends Error {
  readonly kind: string;

  constructor(kind: string, message: string) {
    super(message);
    this.name = 'Violation';
    this.kind = kind;
  }
}

/**
 * Classifies a thrown error. For a production error, the kind is its message without ids, names and numbers.
 */
export function getViolationKind(thrown: unknown): string {
  if (thrown instanceof Violation) return thrown.kind;
  const message = thrown instanceof Error ? thrown.message : String(thrown);
  // An id has 21 characters, and a name is in single quotes.
  const pattern = message.replace(/[\w-]{21}|'[^']*'|\d+/g, '_');
  return `threw: ${pattern.slice(0, 80)}`;
}

export const getErrorMessage = (thrown: unknown): string => {
  if (thrown instanceof Violation) return thrown.message;
  if (thrown instanceof Error) return thrown.stack ?? thrown.message;
  return String(thrown);
};
