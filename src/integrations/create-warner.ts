import type { RumeurError } from '../model/base/errors.ts';

const WARNING_INTERVAL_MS = 10_000;

/** Returns the default `onError` of an integration. It emits one process warning per error code and interval. */
export function createWarner(subject: string): (error: RumeurError) => void {
  const warnedAt = new Map<string, number>();
  return ({ code, message, hint }) => {
    const lastWarnedAt = warnedAt.get(code) ?? -Infinity;
    if (performance.now() - lastWarnedAt < WARNING_INTERVAL_MS) return;
    warnedAt.set(code, performance.now());
    process.emitWarning(`${subject}: ${message}`, { type: 'RumeurWarning', code, detail: hint });
  };
}
