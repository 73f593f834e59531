/** The TLS settings and TLS errors that the sinks share. */
import { readFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import { RumeurError, toRumeurError } from '../../model/base/errors.ts';
import type { SinkTlsFiles } from '../../contract/connectors/sink-options.ts';
import { stripBrackets } from '../../model/base/host-formats.ts';
import { decodeLeniently } from '../../plumbing/decode-text.ts';

const TLS_PROTOCOLS = ['https:', 'rediss:', 'tls:'];

/** The first entry whose pattern matches the code of a Node.js error applies. */
const TLS_FAULTS = [
  {
    codes: /^ERR_TLS_CERT_ALTNAME/,
    problem: 'its certificate is for another host',
    hint: 'in the URL, use a host name that the certificate lists',
  },
  {
    codes: /^CERT_(HAS_EXPIRED|NOT_YET_VALID)/,
    problem: 'its certificate is not valid at this time',
    hint: "renew the target's certificate, or correct the clock of this host",
  },
  {
    codes: /^ERR_SSL_.*ALERT_(.*CERTIFICATE|UNKNOWN_CA)|^ERR_OSSL_/,
    problem: 'the client certificate is missing or invalid',
    hint: 'set "to.certFile" and "to.keyFile" to PEM files of a certificate that the target trusts',
  },
  {
    codes: /^(CERT_|DEPTH_ZERO|SELF_SIGNED|UNABLE_TO_)/,
    problem: 'its certificate is not trusted',
    hint: 'set "to.caFile" to a PEM file with the CA that issued the certificate',
  },
  {
    codes: /^(ERR_SSL_|EPROTO$)/,
    problem: 'the handshake failed',
    hint: 'check that the target serves TLS for the host name and the port in the URL',
  },
];

/** A subset of the options of `tls.connect`. */
export interface TargetTlsOptions {
  host: string;
  servername?: string;
  ca?: string;
  cert?: string;
  key?: string;
}

/** Returns `undefined` for a URL without TLS. @throws `CONFIG_INVALID` */
export async function readTlsOptions(
  url: URL,
  { caFile, certFile, keyFile }: SinkTlsFiles,
): Promise<TargetTlsOptions | undefined> {
  if (!TLS_PROTOCOLS.includes(url.protocol)) {
    if (caFile === undefined && certFile === undefined) return undefined;
    throw new RumeurError('CONFIG_INVALID', `the target has TLS files, but a ${url.protocol}// URL`, {
      hint: 'use https:// for a webhook, rediss:// for Redis and tls:// for NATS, or remove the files',
    });
  }
  const host = stripBrackets(url.hostname);
  const options: TargetTlsOptions = { host };
  // A proxy routes by this name (SNI), which must not be an IP address.
  if (isIP(host) === 0) options.servername = host;
  if (caFile !== undefined) options.ca = await readPem(caFile);
  if (certFile !== undefined) options.cert = await readPem(certFile);
  if (keyFile !== undefined) options.key = await readPem(keyFile);
  return options;
}

/**
 * Reads a PEM file. With `readSecret`, the lines of a CA bundle would displace real secrets from redaction.
 * @throws `CONFIG_INVALID`
 */
export const readPem = (path: string): Promise<string> =>
  readFile(path).then(decodeLeniently, (cause: unknown) => {
    throw new RumeurError('CONFIG_INVALID', `cannot read a TLS file: ${toRumeurError(cause).message}`, {
      hint: 'check the path and the permissions of the file',
      cause,
    });
  });

/** Returns `TARGET_INVALID` if a driver's error, or a cause of it, is a failure of TLS. */
export function explainTlsError(thrown: unknown, target: string): RumeurError | undefined {
  const { code, cause } = Object(thrown) as { code?: unknown; cause?: unknown };
  const fault = TLS_FAULTS.find(({ codes }) => codes.test(String(code)));
  if (!fault) return cause === undefined ? undefined : explainTlsError(cause, target);
  const message = `cannot connect to ${target} with TLS: ${fault.problem} (${String(code)})`;
  return new RumeurError('TARGET_INVALID', message, { hint: fault.hint });
}
