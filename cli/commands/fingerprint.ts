import { Buffer } from 'node:buffer';
import { type CommandModule, usageError } from '../command.js';
import { printDiagnostic, print } from '../output.js';
import { getFingerprint } from '../security/server-verifiers.js';
import { readOwnCertificate } from '../security/credential-files.js';
import { withKeyring } from '../security/keyring.js';
import { isSecure } from '../../src/config/security-mode.js';

export const command: CommandModule = {
  usage: {
    arguments: [],
    options: [
      ['--pem', 'print its certificate instead, for clients that take a CA file'],
      ['--curl', 'print what curl takes after --insecure --pinnedpubkey instead'],
    ],
    details: `For security.trustedPeers in the configs of other peers, and for --fingerprint of commands from afar. It is read from the data directory,
not asked of whoever has the port; before a first start the key is made. Nothing of this is secret.`,
    examples: [
      'config1 fingerprint',
      'config1 fingerprint --pem > config1.pem',
      'config1 fingerprint --curl',
    ],
  },

  async run({ session, options }) {
    const [form = 'fingerprint', other] = (['pem', 'curl'] as const).filter((name) => options[name] === true);
    if (other) throw usageError('fingerprint', '--pem and --curl exclude each other');
    const config = await session.config();
    const fingerprint = await withKeyring(config, ({ register }) => register.self);
    const certificate = readOwnCertificate(config);
    const pin = getFingerprint(certificate);
    const forms = {
      fingerprint,
      pem: certificate.toString().trimEnd(),
      curl: `sha256//${Buffer.from(pin, 'base64url').toString('base64')}`,
    };
    await print(`${session.json ? JSON.stringify(forms) : forms[form]}\n`);
    if (!isSecure(config))
      printDiagnostic(`security is off at ${config.name}: it uses this key once security.mode is "required"`);
    if (form === 'fingerprint' && pin !== fingerprint)
      printDiagnostic(`clients are shown tls.certFile: they go by its CA, or by --fingerprint ${pin}`);
    return undefined;
  },
};
