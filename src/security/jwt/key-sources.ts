/** The two places from which a peer loads the keys that verify JWTs. */
import { Buffer } from 'node:buffer';
import { get as getHttp, type IncomingMessage } from 'node:http';
import { get as getHttps } from 'node:https';
import { getAddressTimeout } from '../../plumbing/host-lookup.ts';
import { HTTP_STATUS } from '../../model/base/http-status.ts';
import { RumeurError, toRumeurError } from '../../model/base/errors.ts';
import { readConfiguredFile } from '../credentials.ts';
import { readIfExists, writeAtomically } from '../key-files.ts';
import { parseJwks, parsePemKeys, type PublicKey } from './public-keys.ts';

const FILE_RELOAD_MS = 1000;
const SERVER_RELOAD_MS = 60_000;
const SERVER_COOLDOWN_MS = 5000;
/** A download fails after this long without progress. DNS, TCP and TLS need several round trips of up to 1 s. */
const STALL_MS = 10_000;
const MAX_JWKS_BYTES = 2 ** 18;

export interface KeySource {
  readonly reloadMs: number;
  /** The minimum time between two loads. It is also the delay after a failed load. */
  readonly cooldownMs: number;
  /** Returns the keys to start with, without using the network. A rejection stops the start of the peer. */
  loadInitial(): Promise<PublicKey[]>;
  /** Calls `use` as soon as it has the keys. @param signal is aborted when the peer closes */
  load(use: (keys: PublicKey[]) => void, signal: AbortSignal): Promise<void>;
}

export function createFileSource(path: string): KeySource {
  const read = async (): Promise<PublicKey[]> => {
    const text = await readConfiguredFile('security.jwt.keyFile', path);
    try {
      return parsePemKeys(text ?? '');
    } catch (cause) {
      const { code, message, hint } = toRumeurError(cause);
      throw new RumeurError(code, `security.jwt.keyFile: ${message}`, { cause, hint });
    }
  };
  return {
    reloadMs: FILE_RELOAD_MS,
    cooldownMs: FILE_RELOAD_MS,
    loadInitial: read,
    async load(use) {
      let keys: PublicKey[] = [];
      try {
        keys = await read();
      } finally {
        // An operator may remove a leaked key by deleting or overwriting the file, so a failure leaves no key.
        use(keys);
      }
    },
  };
}

/** @param copyPath stores the last response, so that the keys survive a restart while the server is down */
export function createServerSource(url: string, copyPath: string): KeySource {
  // The copy starts with its URL, because the keys of a former server must not be trusted.
  const header = `${url}\n`;
  let copy: string | undefined;
  return {
    reloadMs: SERVER_RELOAD_MS,
    cooldownMs: SERVER_COOLDOWN_MS,
    async loadInitial() {
      try {
        copy = await readIfExists(copyPath);
        return copy?.startsWith(header) ? parseJwks(copy.slice(header.length)) : [];
      } catch {
        // The first load replaces a damaged copy.
        return [];
      }
    },
    async load(use, signal) {
      const text = await download(url, signal);
      // A full disk must not delay the removal of a key.
      use(parseJwks(text));
      if (copy === header + text) return;
      await writeAtomically(copyPath, header + text);
      copy = header + text;
    },
  };
}

async function download(url: string, closed: AbortSignal): Promise<string> {
  const request = new AbortController();
  const abort = (): void => request.abort(new Error(`no response within ${STALL_MS} ms`));
  const timer = setTimeout(abort, STALL_MS);
  const signal = AbortSignal.any([closed, request.signal]);
  try {
    const response = await sendRequest(new URL(url), signal);
    // A redirect could lead to an unencrypted URL.
    if (response.statusCode !== HTTP_STATUS.ok) throw new Error(`HTTP ${response.statusCode}`);
    return await readBody(response, () => timer.refresh());
  } catch (thrown) {
    const { message } = toRumeurError(signal.reason ?? thrown);
    throw new Error(`cannot fetch security.jwt.jwksUrl: ${message}`, { cause: thrown });
  } finally {
    clearTimeout(timer);
    // Discards an unread body.
    request.abort();
  }
}

/** `fetch` takes no socket options. */
function sendRequest(url: URL, signal: AbortSignal): Promise<IncomingMessage> {
  const get = url.protocol === 'https:' ? getHttps : getHttp;
  const headers = { accept: '*/*', 'user-agent': 'rumeur' };
  return new Promise((resolve, reject) => {
    get(url, { headers, signal, ...getAddressTimeout() }, resolve).on('error', reject);
  });
}

async function readBody(body: IncomingMessage, onProgress: () => void): Promise<string> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of body as AsyncIterable<Uint8Array>) {
    onProgress();
    bytes += chunk.length;
    if (bytes > MAX_JWKS_BYTES) throw new Error(`the response exceeds ${MAX_JWKS_BYTES} bytes`);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString();
}
