import { readFile } from 'node:fs/promises';
import { unescape as unescapePercent } from 'node:querystring';
import type { WriteError } from '../contract/schemas/shared-reply-fields.ts';
import { ERROR_CODES, RumeurError, toRumeurError } from '../model/base/errors.ts';
import { decodeLeniently } from '../plumbing/decode-text.ts';

const MAX_MESSAGE_CHARACTERS = 1000;
/** A secret file that keeps changing must not grow the list without limit. */
const MAX_SECRETS = 256;
const MAX_OPTION_DEPTH = 8;
const SECRET_OPTION_NAME = /(url|secret|password|token|key)$/i;
/** Matches the `://user:password@` of a URL. */
const URL_CREDENTIALS = /:\/\/[^\s/]*@/g;

function isPlainObject(value: unknown): value is object {
  if (typeof value !== 'object' || value === null) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  // `Object.prototype`, of any realm, has no prototype itself.
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** Collects the credentials of a connector, and removes them from its errors. */
export class SecretFilter {
  #secrets: string[] = [];

  /** @param options the `to` field of the definition, which may contain credentials */
  constructor(options: object) {
    this.#collect(options, new Set(), MAX_OPTION_DEPTH);
  }

  /** It skips nested instances of classes, because a sink in code may refer to a large object graph. */
  #collect(options: object, seen: Set<object>, depth: number): void {
    if (depth === 0 || seen.has(options)) return;
    seen.add(options);
    for (const [name, value] of Object.entries(options) as [string, unknown][]) {
      if (typeof value === 'string' && SECRET_OPTION_NAME.test(name)) this.#add(value);
      else if (Array.isArray(value) || isPlainObject(value)) this.#collect(value, seen, depth - 1);
    }
  }

  readonly read = async (path: string): Promise<string> => {
    const text = await readFile(path).then(decodeLeniently, (cause: unknown) => {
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
    // Readers skip a status or a dead letter with an unknown code, which a sink in JavaScript can invent.
    const isKnown = ERROR_CODES.includes(code);
    const text = isKnown ? message : `${code}: ${message}`;
    return {
      code: isKnown ? code : 'TARGET_FAILED',
      message: this.#redact(text),
      ...(hint !== undefined && { hint: this.#redact(hint) }),
    };
  }

  #redact(text: string): string {
    // A secret may contain a shorter one, as a URL contains its password.
    const longestFirst = this.#secrets.toSorted((a, b) => b.length - a.length);
    let redacted = text;
    for (const secret of longestFirst) redacted = redacted.replaceAll(secret, '***');
    redacted = redacted.replace(URL_CREDENTIALS, '://***@');
    return redacted.slice(0, MAX_MESSAGE_CHARACTERS).toWellFormed();
  }
}
