/** A peer replies to a waiting call at its deadline, and the reply may take this long to arrive. */
export const REPLY_MS = 2_000;
