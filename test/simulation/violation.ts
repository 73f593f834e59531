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
  return `threw: ${message.replace(/[\w-]{21}|'[^']*'|\d+/g, '_').slice(0, 80)}`;
}

export const getErrorMessage = (thrown: unknown): string => {
  if (thrown instanceof Error) {
    return thrown instanceof Violation ? thrown.message : (thrown.stack ?? thrown.message);
  }
  return String(thrown);
};
