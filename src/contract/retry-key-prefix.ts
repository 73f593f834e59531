/**
 * Starts an idempotency key that Rumeur has generated for the retries of one call at one peer. No other peer
 * receives that key, so the call needs no decider.
 */
export const RETRY_KEY_PREFIX = 'rumeur-retry:';
