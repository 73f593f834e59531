import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { requireFaketime } from './faketime.ts';
import { requireProgram } from './programs.ts';

const NEW_CERT_ARGS = [
  'req',
  '-x509',
  '-newkey',
  'ec',
  '-pkeyopt',
  'ec_paramgen_curve:P-256',
  '-nodes',
  '-days',
  '30',
];

/** A certificate authority created with OpenSSL. */
export class CertificateAuthority {
  readonly cert: string;
  readonly #base: string;

  constructor(folder: string, name: string) {
    this.#base = join(folder, name);
    this.cert = createCertificate(this.#base, 0, ['-subj', `/CN=${name}`]).cert;
  }

  /** Issues a certificate that is valid for 30 days. */
  issue(daysAgo = 0, names = 'IP:127.0.0.1'): { cert: string; key: string } {
    return createCertificate(`${this.#base}.leaf`, daysAgo, [
      ...['-subj', '/CN=peer', '-CA', `${this.#base}.crt`, '-CAkey', `${this.#base}.key`],
      ...['-addext', 'basicConstraints=CA:false', '-addext', `subjectAltName=${names}`],
    ]);
  }
}

function createCertificate(
  base: string,
  daysAgo: number,
  args: readonly string[],
): { cert: string; key: string } {
  const cert = `${base}.crt`;
  const key = `${base}.key`;
  const openssl = [requireProgram('openssl'), ...NEW_CERT_ARGS, ...args, '-out', cert, '-keyout', key];
  execFileSync(requireFaketime(), ['-f', `-${daysAgo}d`, ...openssl], { stdio: 'pipe' });
  return { cert: readFileSync(cert, 'utf8'), key: readFileSync(key, 'utf8') };
}
