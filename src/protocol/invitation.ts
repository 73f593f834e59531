import { Buffer } from 'node:buffer';
import { invalidArgument, type RumeurError } from '../model/base/errors.ts';
import { parsePeerUrl } from '../model/base/addresses.ts';
import { computeDigest } from '../model/security/key-fingerprint.ts';

/** The parts of an invitation. */
export interface ParsedInvitation {
  /** The canonical URL of the inviting peer. It is not checksummed, so that a user can edit it. */
  readonly url: string;
  /** The fingerprint of the inviting peer. */
  readonly key: string;
  /** The secret: `SECRET_BYTES` bytes, in base64url. */
  readonly secret: string;
}

export const SECRET_BYTES = 16;
/**
 * Lengths in characters. The body contains the secret and the fingerprint. The checksum catches typos, which
 * would otherwise be reported as an attack.
 */
const BODY_LENGTH = 64;
const CHECKSUM_LENGTH = 4;
/** Captures the address without the word `rumeur`, such as `s://host:port`, and the code after `#`. */
const INVITATION = /^rumeur(?<address>s?:\/\/[^/#]*)\/?#(?<code>[\w-]*)/;

const removeWhiteSpace = (text: string): string => text.replace(/\s/g, '');

const computeChecksum = (body: string): string =>
  computeDigest(`rumeur invitation\n${body}`).slice(0, CHECKSUM_LENGTH);

export const isInvitation = (text: string): boolean => /^\s*rumeurs?:\/\//.test(text);

/** Whether the invitation is too short to be complete. */
export function isTruncated(invitation: string): boolean {
  const [, code = ''] = removeWhiteSpace(invitation).split('#');
  return code.length < BODY_LENGTH + CHECKSUM_LENGTH;
}

/** Returns `rumeur://host:port/#...`, or `rumeurs://...` for an `https://` URL. */
export function formatInvitation({ url, key, secret }: ParsedInvitation): string {
  const parts = [Buffer.from(secret, 'base64url'), Buffer.from(key, 'base64url')];
  const body = Buffer.concat(parts).toString('base64url');
  const address = url.replace(/^http/, 'rumeur');
  return `${address}/#${body}${computeChecksum(body)}`;
}

/**
 * Parses an invitation. Ignores white space, such as line breaks added by a terminal.
 * @throws RumeurError `ARGUMENT_INVALID`. The error message never contains the secret.
 */
export function parseInvitation(invitation: string): ParsedInvitation {
  const match = INVITATION.exec(removeWhiteSpace(invitation));
  const { address, code = '' } = match?.groups ?? {};
  const body = code.slice(0, BODY_LENGTH);
  if (code.length < BODY_LENGTH + CHECKSUM_LENGTH || address === undefined) {
    throw createInvalidError(
      `is truncated: it has ${code.length} of the ${BODY_LENGTH + CHECKSUM_LENGTH} characters after #`,
    );
  }
  if (code.slice(BODY_LENGTH) !== computeChecksum(body)) {
    throw createInvalidError('has a wrong character after #, or is from another version of Rumeur');
  }
  const bytes = Buffer.from(body, 'base64url');
  return {
    // `address` starts with `://` or `s://`, so the URL gets the scheme `http` or `https`.
    url: parsePeerUrl(`http${address}`),
    secret: bytes.toString('base64url', 0, SECRET_BYTES),
    key: bytes.toString('base64url', SECRET_BYTES),
  };
}

const createInvalidError = (problem: string): RumeurError =>
  invalidArgument(
    `the invitation ${problem}`,
    'copy the whole invitation again and put it in quotes. If that fails, run the same version at both peers, and create a new invitation',
  );
