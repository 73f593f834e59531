import { X509Certificate } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { RumeurError } from '../../src/model/base/errors.ts';
import type { Config } from '../../src/config/config.ts';
import { getKeyFilePaths } from '../../src/security/key-files.ts';
import { getErrorCode } from '../../src/storage/disk-errors.ts';
import { decodeLeniently } from '../../src/plumbing/decode-text.ts';

/**
 * Reads the admin token from the peer's data directory.
 * @throws RumeurError `PEER_UNREACHABLE` if the peer has no keys, `UNAUTHENTICATED` if only this file is
 *   missing, `FORBIDDEN` if another user owns it
 */
export const readAdminToken = (config: Config): string =>
  readPeerFile(config, getKeyFilePaths(config.dataDir).adminToken).trim();

/**
 * Reads the TLS certificate of the peer that the config describes.
 * @throws RumeurError `CONFIG_INVALID`, and the errors of `readAdminToken`
 */
export function readOwnCertificate(config: Config): X509Certificate {
  const path = config.tls.certFile ?? getKeyFilePaths(config.dataDir).certificate;
  return parseCertificate(readPeerFile(config, path), path);
}

/** @throws RumeurError `ARGUMENT_INVALID` */
export function readTokenFile(path: string): string {
  const option = '--token-file (RUMEUR_TOKEN_FILE)';
  const token = readOptionFile(option, path).trim();
  if (/^\S+$/.test(token)) return token;
  throw new RumeurError('ARGUMENT_INVALID', `the file passed to ${option} must contain exactly one token`, {
    hint: 'create a token file with `token create --out <file>`',
  });
}

/** @throws RumeurError `ARGUMENT_INVALID`, `CONFIG_INVALID` */
export function readCaFile(path: string): string {
  const pem = readOptionFile('--ca-file (RUMEUR_CA_FILE)', path);
  // Reject an empty file, which Node.js would treat as "trust all system CAs".
  parseCertificate(pem, path);
  return pem;
}

function parseCertificate(pem: string, path: string): X509Certificate {
  try {
    return new X509Certificate(pem);
  } catch (cause) {
    throw new RumeurError('CONFIG_INVALID', `${path} does not contain a certificate`, {
      cause,
      hint: 'the file must be in PEM format',
    });
  }
}

function explainMissingFile({ name, dataDir, tls }: Config, path: string, cause: unknown): RumeurError {
  if (path === tls.certFile) {
    return new RumeurError('CONFIG_INVALID', `${path} is missing`, { cause, hint: 'correct tls.certFile' });
  }
  if (existsSync(getKeyFilePaths(dataDir).key)) {
    const hint = `restart ${name}, which creates the file again`;
    return new RumeurError('UNAUTHENTICATED', `${path} is missing`, { cause, hint });
  }
  const message = `${name} has no keys on this machine: ${path} does not exist`;
  const hint =
    'start it with `rumeur <config> start`. If it is running, its keys were deleted, or it has another dataDir';
  return new RumeurError('PEER_UNREACHABLE', message, { cause, hint, details: { absent: true } });
}

function readPeerFile(config: Config, path: string): string {
  try {
    return decodeLeniently(readFileSync(path));
  } catch (cause) {
    if (getErrorCode(cause) === 'ENOENT') throw explainMissingFile(config, path, cause);
    throw new RumeurError(
      'FORBIDDEN',
      `only the user who runs ${config.name} can administer it: cannot read ${path} (${getErrorCode(cause)})`,
      {
        cause,
        hint: 'run this as that user (sudo -u), or get a token and pass --token-file and --fingerprint',
      },
    );
  }
}

/**
 * Reads a file named by an option. The error message omits the path, because the user may have passed the
 * secret token instead of a path.
 */
function readOptionFile(option: string, path: string): string {
  try {
    return decodeLeniently(readFileSync(path));
  } catch (cause) {
    throw new RumeurError(
      'ARGUMENT_INVALID',
      `cannot read the file passed to ${option}: ${getErrorCode(cause)}`,
      {
        hint: 'pass the path of a readable file, not its content',
      },
    );
  }
}
