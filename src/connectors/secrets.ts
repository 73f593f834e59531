import { readFile } from 'node:fs/promises';
import { unescape as unescapePercent } from 'node:querystring';
import type { WriteError } from '../contract/schemas/shared-reply-fields.js';
import { RumeurError, toRumeurError } from '../model/base/errors.js';

const MAX_MESSAGE_CHARACTERS = 1000;
/** A secret file that keeps changing must not grow the list without limit. */
const MAX_SECRETS = 256;

/** Collects the credentials of a connector, and removes them from its errors. */
export class SecretFilter {
  #secrets: string[] = [];

  /** @param options the `to` field of the definition, which may contain credentials */
  constructor(options: object) {
    const fields = Object.entries({ ...options, ...(options as { options?: object }).options });
    for (const [name, value] of fields)
      if (typeof value === 'string' && /(url|secret|password|token|key)$/i.test(name)) this.#add(value);
  }

  readonly read = async (path: string): Promise<string> => {
    const text = await readFile(path, 'utf8').catch((cause: unknown) => {
      const message = `cannot read a secret of the connector: ${toRumeurError(cause).message}`;
      throw new RumeurError('CONFIG_INVALID', message, {
        hint: 'check the path and the permissions of the file',
        cause,
      });
    });
    for (const line of text.split('\n')) this.#add(line.trim());
    return text.trim();
  };

  #add(secret: string): void {
    const password = URL.canParse(secret) ? new URL(secret).password : '';
    const all = new Set([secret, password, unescapePercent(password), ...this.#secrets]);
    all.delete('');
    this.#secrets = [...all].slice(0, MAX_SECRETS);
  }

  /** Returns an error without credentials, and short enough for the state bucket. */
  describe(error: Error): WriteError {
    const { code, message, hint } = toRumeurError(error);
    return { code, message: this.#redact(message), ...(hint !== undefined && { hint: this.#redact(hint) }) };
  }

  #redact(text: string): string {
    return this.#secrets
      .toSorted((a, b) => b.length - a.length)
      .reduce((rest, secret) => rest.replaceAll(secret, '***'), text)
      .slice(0, MAX_MESSAGE_CHARACTERS)
      .replace(/:\/\/[^\s/]*@/g, '://***@')
      .toWellFormed();
  }
}
