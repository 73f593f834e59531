import { Buffer } from 'node:buffer';
import { type CommandModule, usageError } from '../command.ts';
import { printDiagnostic, printResult } from '../output.ts';
import { formatClusterFingerprint } from '../../src/protocol/membership-proof.ts';
import { getFingerprint } from '../../src/security/server-verification/fingerprint-verifier.ts';
import { readOwnCertificate } from '../security/credential-files.ts';
import { withKeyring } from '../security/with-keyring.ts';
import { isSecure } from '../../src/config/security-mode.ts';

const toCurlPin = (fingerprint: string): string =>
  `sha256//${Buffer.from(fingerprint, 'base64url').toString('base64')}`;

export const command: CommandModule = {
  usage: {
    arguments: [],
    options: [
      ['--cluster', 'print the cluster fingerprint, which verifies all current and future members'],
      ['--pem', 'print the certificate instead, for clients that take a CA file'],
      [
        '--curl',
        'print the value for curl --insecure --pinnedpubkey instead; with --cluster, for all current members',
      ],
    ],
    details: `Use the fingerprint in security.trustedPeers of other peers, and as --fingerprint in remote
      commands. It is not secret. The command reads the key from the data directory, and creates it if the
      peer has never started. Each member prints a different cluster fingerprint, and all are valid. After an
      eviction, give clients a new one.`,
    examples: [
      'config1 fingerprint',
      'config1 fingerprint --cluster',
      'config1 fingerprint --pem > config1.pem',
      'config1 fingerprint --curl',
    ],
  },

  async run({ cliSession, options }) {
    const requestedForms = (['pem', 'curl'] as const).filter((name) => options[name] === true);
    if (requestedForms.length > 1) throw usageError('fingerprint', 'cannot use both --pem and --curl');
    const form = requestedForms[0] ?? 'fingerprint';
    const isForCluster = options['cluster'] === true;
    if (isForCluster && form === 'pem') {
      throw usageError('fingerprint', 'cannot use both --pem and --cluster');
    }
    const config = await cliSession.config();
    const trustStore = await withKeyring(config, (keyring) => keyring.trustStore);
    const certificate = readOwnCertificate(config);
    const pin = getFingerprint(certificate);
    const { state } = trustStore;
    const pins = isForCluster ? [pin, ...state.trustedKeys.keys()] : [pin];
    const forms = {
      fingerprint: isForCluster ? formatClusterFingerprint(trustStore) : trustStore.self,
      pem: certificate.toString().trimEnd(),
      curl: pins.map(toCurlPin).join(';'),
    };
    await printResult(cliSession, forms, `${forms[form]}\n`);
    if (!isSecure(config)) {
      printDiagnostic(
        `security is off at ${config.name}: the peer uses this key only once security.mode is "required"`,
      );
    }
    const printedOwnFingerprint = form === 'fingerprint' && !isForCluster;
    const certificateHasOtherKey = pin !== trustStore.self;
    if (printedOwnFingerprint && certificateHasOtherKey) {
      printDiagnostic(
        `clients see the certificate in tls.certFile: verify it with its CA, or with --fingerprint ${pin}`,
      );
    }
    return undefined;
  },
};
