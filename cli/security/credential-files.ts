import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { RumeurError } from '../../src/model/base/errors.js';
import type { Config } from '../../src/config/config.js';
import { getKeyFilePaths } from '../../src/security/key-files.js';
import { getErrorCode } from '../../src/storage/disk-errors.js';

/** @throws RumeurError `PEER_UNREACHABLE` before a first start, `FORBIDDEN` for another user */
export const readAdminToken = (config: Config): string =>
  readPeerFile(config, getKeyFilePaths(config.dataDir).adminToken).trim();

/** The one that the peer of a config shows. @throws RumeurError as `readAdminToken`; `CONFIG_INVALID` */
export function readOwnCertificate(config: Config): X509Certificate {
  const path = config.tls.certFile ?? getKeyFilePaths(config.dataDir).certificate;
  return parseCertificate(readPeerFile(config, path), path);
}

/** @throws RumeurError `ARGUMENT_INVALID` */
export function readTokenFile(path: string): string {
  const option = '--token-file (RUMEUR_TOKEN_FILE)';
  const token = readOptionFile(option, path).trim();
  if (/^\S+$/.test(token)) return token;
  throw new RumeurError('ARGUMENT_INVALID', `the file of ${option} holds no token, or more than that`, {
    hint: 'token create --out <file> writes one',
  });
}

/** @throws RumeurError `ARGUMENT_INVALID`, `CONFIG_INVALID` */
export function readCaFile(path: string): string {
  const pem = readOptionFile('--ca-file (RUMEUR_CA_FILE)', path);
  // An empty one would stand for all that the system trusts.
  parseCertificate(pem, path);
  return pem;
}

function parseCertificate(pem: string, path: string): X509Certificate {
  try {
    return new X509Certificate(pem);
  } catch (cause) {
    throw new RumeurError('CONFIG_INVALID', `${path} holds no certificate`, {
      cause,
      hint: 'it has to be PEM',
    });
  }
}

function readPeerFile({ name }: Config, path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch (cause) {
    if (getErrorCode(cause) === 'ENOENT')
      throw new RumeurError(
        'PEER_UNREACHABLE',
        `${name} has not run here as a secure peer: there is no ${path}`,
        {
          cause,
          details: { absent: true },
        },
      );
    throw new RumeurError(
      'FORBIDDEN',
      `only the user of ${name} administers it: cannot read ${path} (${getErrorCode(cause)})`,
      {
        cause,
        hint: 'run this as that user (sudo -u), or have a token made, and give --token-file and --fingerprint',
      },
    );
  }
}

/** The error leaves the path out: it may be the token itself. */
function readOptionFile(option: string, path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch (cause) {
    throw new RumeurError('ARGUMENT_INVALID', `cannot read the file of ${option}: ${getErrorCode(cause)}`, {
      hint: 'give the path of a file that you may read, not what is in it',
    });
  }
}
