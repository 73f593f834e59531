import { isAscii } from 'node:buffer';
import { MIMEType } from 'node:util';
import { RumeurError } from '../../model/base/errors.ts';
import { HTTP_STATUS } from '../../model/base/http-status.ts';
import { quote } from '../../plumbing/did-you-mean.ts';

/*
 * Checks that reject requests which the peer would otherwise misread, storing a different key or value than
 * the client intended.
 */

type Headers = Readonly<Record<string, string | readonly string[] | undefined>>;

/** An `ARGUMENT_INVALID` error for which RFC 9110 defines a more specific status than 400. */
export class UnsupportedRequest extends RumeurError {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;

  constructor(status: number, message: string, hint: string, headers: Record<string, string> = {}) {
    super('ARGUMENT_INVALID', message, { hint });
    this.status = status;
    this.headers = headers;
  }
}

/**
 * Checks that the query of a URL is percent-encoded UTF-8. The check is needed because the query parser
 * silently passes invalid text through.
 * @throws RumeurError `KEY_INVALID` for the parameter `key`, `ARGUMENT_INVALID` for any other parameter
 */
export function checkQueryEncoding(url: string): void {
  const start = url.indexOf('?');
  if (start < 0 || !url.includes('%', start)) return;
  for (const parameter of url.slice(start + 1).split('&')) {
    try {
      decodeURIComponent(parameter);
    } catch {
      const [name = ''] = parameter.split('=');
      const code = name === 'key' ? 'KEY_INVALID' : 'ARGUMENT_INVALID';
      throw new RumeurError(code, `the parameter ${quote(name)} is not percent-encoded UTF-8`, {
        hint: 'encode it with encodeURIComponent; a percent sign is %25',
      });
    }
  }
}

/** @throws RumeurError `ARGUMENT_INVALID`, with the status 415 */
export function parseContentType(headers: Headers): MIMEType | undefined {
  const header = headers['content-type'];
  if (header === undefined) return undefined;
  try {
    return new MIMEType(String(header));
  } catch {
    throw new UnsupportedRequest(
      HTTP_STATUS.unsupportedMediaType,
      'Content-Type is not a media type',
      'send application/json, text/plain or application/octet-stream',
    );
  }
}

/** In these formats, `null` removes a field, a nested object is merged, or the body lists operations. */
const OTHER_PATCH_TYPES = ['application/merge-patch+json', 'application/json-patch+json'];

/** @throws RumeurError `ARGUMENT_INVALID`, with the status 415 */
export function checkPatchType(headers: Headers): void {
  const type = parseContentType(headers)?.essence ?? '';
  if (!OTHER_PATCH_TYPES.includes(type)) return;
  throw new UnsupportedRequest(
    HTTP_STATUS.unsupportedMediaType,
    `${type} is not supported`,
    'send the top-level fields to set as application/json, and remove a field with ?remove=name',
    { 'accept-patch': 'application/json' },
  );
}

const SEND_UNCOMPRESSED = 'send the body uncompressed';

/**
 * Checks that a request body holds a complete, uncompressed value, and that its text can be read as UTF-8.
 * @throws RumeurError `ARGUMENT_INVALID`, with the status 400, 415 or 501
 */
export function checkBody(headers: Headers, body: Uint8Array): void {
  const read = (name: string): string => String(headers[name] ?? '');
  const transferEncoding = read('transfer-encoding').toLowerCase();
  if (transferEncoding !== '' && transferEncoding !== 'chunked') {
    throw new UnsupportedRequest(
      HTTP_STATUS.notImplemented,
      'the only supported Transfer-Encoding is chunked',
      SEND_UNCOMPRESSED,
    );
  }
  const contentEncoding = read('content-encoding').toLowerCase();
  if (contentEncoding !== '' && contentEncoding !== 'identity') {
    throw new UnsupportedRequest(
      HTTP_STATUS.unsupportedMediaType,
      'Content-Encoding is not supported',
      SEND_UNCOMPRESSED,
      {
        'accept-encoding': 'identity',
      },
    );
  }
  if (read('content-range') !== '') {
    throw new UnsupportedRequest(
      HTTP_STATUS.badRequest,
      'Content-Range is not supported',
      'send the whole value',
    );
  }
  const type = parseContentType(headers);
  const charset = type?.params.get('charset');
  if (!charset) return;
  const isBinary = type?.essence === 'application/octet-stream';
  if (isBinary || readsAsUtf8(charset, body)) return;
  throw new UnsupportedRequest(
    HTTP_STATUS.unsupportedMediaType,
    `the body must be UTF-8, but its charset is ${quote(charset)}`,
    'send UTF-8, or send bytes with content-type: application/octet-stream',
  );
}

/** Returns whether decoding the body with this charset gives the same text as decoding it as UTF-8. */
function readsAsUtf8(charset: string, body: Uint8Array): boolean {
  // The caller checks that the bytes are valid UTF-8.
  if (/^(?:utf-?8|us-ascii)$/i.test(charset)) return true;
  try {
    const decoder = new TextDecoder(charset);
    if (decoder.encoding === 'utf-8') return true;
    // Most charsets agree with UTF-8 on ASCII bytes, but UTF-16, for example, does not.
    return isAscii(body) && decoder.decode(body) === new TextDecoder().decode(body);
  } catch {
    // The charset is unknown.
    return false;
  }
}
