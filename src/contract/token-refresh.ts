/**
 * The peer emits this event before the JWT of a connection expires, if the client's `auth` had `refresh: true`.
 * The client acknowledges it with a new token of the same subject, or with `null` if it has none.
 */
export const TOKEN_EVENT = 'token';
