import { RumeurError } from '../base/errors.ts';
import { SUBJECT_RULE } from './grant-template.ts';

/** The message and the hint for each `details.reason`. They never quote the token. */
const REFUSALS = {
  'too-large': ['the token is too long', 'remove claims from the token, or raise security.jwt.tokenBytes'],
  malformed: ['the token is not a well-formed JWT', 'send a signed JWT in its compact form'],
  algorithm: [
    'the "alg" of the token does not match a key of this peer',
    'sign with the algorithm of your RSA, ECDSA or Ed25519 key; "none" and HMAC are never accepted',
  ],
  'unknown-key': [
    'this peer does not have the key that signed the token',
    'get a new token; `rumeur <its config> doctor` shows whether the peer can load the keys of security.jwt',
  ],
  signature: ['the signature of the token is invalid', 'sign with a private key that matches security.jwt'],
  issuer: ['the "iss" of the token is missing or wrong', 'set it to security.jwt.issuer'],
  audience: ['the "aud" of the token is missing or wrong', 'set it to security.jwt.audience'],
  subject: ['the "sub" of the token is missing or invalid', `use ${SUBJECT_RULE}`],
  'no-expiry': ['the "exp" of the token is missing or invalid', 'set it to a time in seconds since 1970'],
  'not-yet-valid': ['the "nbf" of the token is in the future', 'check the clocks of the signer and the peer'],
  expired: ['this token has expired', 'get a new token, and check the clocks of the signer and the peer'],
  'subject-changed': ['the new token has another subject', 'open a new client for each subject'],
} as const;

export type JwtRefusal = keyof typeof REFUSALS;

export function createJwtError(reason: JwtRefusal): RumeurError {
  const [message, hint] = REFUSALS[reason];
  return new RumeurError('UNAUTHENTICATED', message, { hint, details: { reason } });
}
