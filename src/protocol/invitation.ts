import { Buffer } from 'node:buffer';
import { RumeurError } from '../model/base/errors.js';
import { parsePeerUrl } from '../model/base/addresses.js';
import { computeDigest } from '../model/security/keys.js';

/** The parts of an invitation. */
export interface ParsedInvitation {
  /** Canonical. People may correct it: the check leaves it out. */
  readonly url: string;
  /** The fingerprint of who invites. */
  readonly key: string;
  /** `SECRET_BYTES` in base64url. */
  readonly secret: string;
}

export const SECRET_BYTES = 16;
/** In characters: secret and fingerprint together; and the check, by which a mistake in copying is told from an attack. */
const [BODY, CHECK] = [64, 4];

const computeChecksum = (body: string): string => computeDigest(body).slice(0, CHECK);

export const isInvitation = (text: string): boolean => /^\s*rumeurs?:\/\//.test(text);

/** Whether more of it has to come. */
export const isTruncated = (invitation: string): boolean =>
  (invitation.replace(/\s/g, '').split('#')[1] ?? '').length < BODY + CHECK;

/** `rumeur://host:port/#...`; `rumeurs://` stands for `https://`. */
export function formatInvitation({ url, key, secret }: ParsedInvitation): string {
  const body = Buffer.concat([secret, key].map((part) => Buffer.from(part, 'base64url'))).toString(
    'base64url',
  );
  return `${url.replace(/^http/, 'rumeur')}/#${body}${computeChecksum(body)}`;
}

/** White space, as where a terminal has folded it, does not matter. @throws RumeurError `ARGUMENT_INVALID`, never with the secret in it */
export function parseInvitation(invitation: string): ParsedInvitation {
  const [, address, code = ''] =
    /^rumeur(s?:\/\/[^/#]*)\/?#([\w-]*)/.exec(invitation.replace(/\s/g, '')) ?? [];
  const body = code.slice(0, BODY);
  if (code.length < BODY + CHECK || address === undefined)
    throw createInvalidError(`is cut: ${code.length} of the ${BODY + CHECK} characters after # are there`);
  if (code.slice(BODY) !== computeChecksum(body)) throw createInvalidError('has a wrong character after #');
  const bytes = Buffer.from(body, 'base64url');
  return {
    url: parsePeerUrl(`http${address}`),
    secret: bytes.toString('base64url', 0, SECRET_BYTES),
    key: bytes.toString('base64url', SECRET_BYTES),
  };
}

const createInvalidError = (how: string): RumeurError =>
  new RumeurError('ARGUMENT_INVALID', `the invitation ${how}`, {
    hint: 'copy the whole invitation again, and put it in quotes: it is still good',
  });
