import accepts from 'accepts';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { RumeurError } from '../../model/base/errors.ts';
import type { Role } from '../../model/consensus/leadership.ts';
import { JsonText, renderJson } from '../../contract/value-codec.ts';
import type { OperationSpec, Reply } from '../../contract/operation.ts';
import { getPathArgumentName } from './request.ts';
import { toHttpError } from './errors.ts';
import { matchesEtag } from './etag.ts';
import { UnsupportedRequest } from './request-encoding-checks.ts';
import { ERROR_STATUSES } from '../../model/base/error-table.ts';

const JSON_TYPE = 'application/json; charset=utf-8';
const BYTES_TYPE = 'application/octet-stream';

/**
 * @param isCommitted whether the response reports a completed write. Such a response is sent even if it
 *   exceeds the memory limit.
 */
export function sendJson(reply: FastifyReply, body: unknown, isCommitted = false): FastifyReply {
  return sendText(reply, JSON_TYPE, `${renderJson(body)}\n`, isCommitted);
}

function sendText(
  reply: FastifyReply,
  type: string,
  text: string | Buffer,
  isCommitted = false,
): FastifyReply {
  reply.server.inflightBytes.reserveResponse(reply.raw, text.length, isCommitted);
  // Without this header, a proxy may cache a 200 or 404 response for as long as it likes (RFC 9111, 4.2.2).
  if (!reply.hasHeader('cache-control')) reply.header('cache-control', 'no-cache');
  return reply.header('content-type', type).header('x-content-type-options', 'nosniff').send(text);
}

export function sendError(reply: FastifyReply, error: RumeurError, more: object = {}): FastifyReply {
  const status = error instanceof UnsupportedRequest ? error.status : ERROR_STATUSES[error.code].httpStatus;
  if (error instanceof UnsupportedRequest) reply.headers(error.headers);
  if (error.code === 'UNAUTHENTICATED') reply.header('www-authenticate', 'Bearer');
  if (error.retryable) reply.header('retry-after', '1');
  return sendJson(reply.code(status), { ...toHttpError(error), ...more });
}

/** The information about a request that is needed to build its response. */
export interface ResponseContext {
  /** The argument in the path: a key or, for some operations, a peer. */
  readonly subject: string | undefined;
  /** The value that was written: JSON text, or bytes. */
  readonly written: string | Uint8Array | undefined;
  /**
   * Whether the value has an ETag. Counters and sets have none, because they combine several writes and no
   * single version identifies them.
   */
  readonly hasEtag: boolean;
  /** Returns the Raft state, if this peer has a copy of a leader bucket. */
  readonly findGroup: () => { readonly role: Role; readonly leaderName: string | undefined } | undefined;
}

/** Sends the reply of an operation as an HTTP response. */
export function sendResult(
  request: FastifyRequest,
  reply: FastifyReply,
  operation: OperationSpec,
  responseContext: ResponseContext,
  result: Reply,
): FastifyReply {
  const { subject, written, hasEtag, findGroup } = responseContext;
  const { value, more, after } = result;
  if (operation.http?.sendsEntry) return sendEntry(request, reply, responseContext, result);
  const outcome = value as { readonly found?: boolean } | null;
  if (outcome?.found === false) return sendError(reply, NOT_FOUND, { key: subject });
  const list = operation.http?.list;
  const name = getPathArgumentName(operation);
  if (operation.http?.method === 'GET' && list === undefined) return sendJson(reply, value);
  // Assign the fields one by one, because spreading objects of many shapes is slow.
  if (list !== undefined) {
    const page: Record<string, unknown> = {};
    if (name !== undefined) page[name] = subject;
    Object.assign(page, { [list]: value, more, after });
    return sendJson(reply, page);
  }
  const body: Record<string, unknown> = { success: true };
  if (name !== undefined) body[name] = subject;
  Object.assign(body, formatWritten(written), value);
  // Omit `found` from the JSON, because the status already says that the key was found.
  body['found'] = undefined;
  const group = findGroup();
  if (group && name === 'key') body['leaderId'] = group.leaderName ?? 'Unknown';
  const { version } = body;
  if (typeof version === 'string' && hasEtag) reply.header('etag', `"${version}"`);
  const isCommitted = true;
  return sendJson(reply, body, isCommitted);
}

/** Returns the response fields that echo a written value. For a binary value, only the length is echoed. */
function formatWritten(written: string | Uint8Array | undefined): object {
  if (written === undefined) return {};
  return typeof written === 'string' ? { value: new JsonText(written) } : { bytes: written.length };
}

const NOT_FOUND = new RumeurError('NOT_FOUND', 'Key not found');
const NO_MATCH = new RumeurError('PRECONDITION_FAILED', 'the ETag of the value does not match If-Match', {
  hint: 'repeat the request without If-Match to get the current value and its ETag',
});

function sendEntry(
  request: FastifyRequest,
  reply: FastifyReply,
  { subject: key, hasEtag, findGroup }: ResponseContext,
  { value, found, context }: Reply,
): FastifyReply {
  const group = findGroup();
  if (found !== true) return sendError(reply, NOT_FOUND, { key, nodeRole: group?.role });
  const row = value as { readonly value?: JsonText | Uint8Array; readonly version?: string; nodeRole?: Role };
  if (group) row.nodeRole = group.role;
  const stored = row.value;
  const mediaTypes = stored instanceof Uint8Array ? BYTES_MEDIA_TYPES : JSON_MEDIA_TYPES;
  const isBare = wantsBareValue(request, mediaTypes);
  const formerVary = reply.getHeader('vary');
  const vary = formerVary === undefined ? 'accept' : `${String(formerVary)}, accept`;
  reply.header('vary', vary);
  // A value has two different ETags: one for the response with the JSON envelope, and one for the response
  // without it. A cache therefore cannot confuse the two responses.
  const version = context ?? row.version;
  const suffix = isBare ? ';bare' : '';
  const etag = hasEtag ? `"${version}${suffix}"` : undefined;
  const { 'if-match': ifMatch, 'if-none-match': ifNoneMatch } = request.headers;
  if (ifMatch !== undefined && !matchesEtag(ifMatch, etag)) return sendError(reply, NO_MATCH, { key });
  if (etag !== undefined) reply.header('etag', etag);
  if (matchesEtag(ifNoneMatch, etag)) return reply.code(304).header('cache-control', 'no-cache').send();
  if (stored instanceof Uint8Array) {
    if (isBare) return sendBare(reply, BYTES_TYPE, Buffer.from(stored));
    return sendJson(reply, { ...row, value: undefined, bytes: stored.length });
  }
  if (stored && isBare) return sendRaw(reply, stored.text);
  return sendJson(reply, row);
}

/** The media types of a value. The first is the default. */
const BYTES_MEDIA_TYPES = [BYTES_TYPE, 'application/json'];
const JSON_MEDIA_TYPES = ['application/json', 'text/plain'];

/**
 * Whether to send the value without its JSON envelope. By default, only binary values are sent without it.
 */
function wantsBareValue({ query, raw }: FastifyRequest, types: readonly string[]): boolean {
  const { raw: flag } = query as { readonly raw?: string };
  if (flag !== undefined) return flag !== 'false';
  const { accept = '*/*' } = raw.headers;
  // Most clients accept any type, so skip content negotiation for them.
  const wanted = accept === '*/*' ? types[0] : accepts(raw).type([...types]);
  return wanted !== 'application/json';
}

/** Sends a string as plain text, and any other value as JSON. */
function sendRaw(reply: FastifyReply, json: string): FastifyReply {
  return json.startsWith('"')
    ? sendBare(reply, 'text/plain; charset=utf-8', JSON.parse(json) as string)
    : sendBare(reply, JSON_TYPE, json);
}

/**
 * Sends a value without its JSON envelope. The CSP sandbox prevents stored HTML from running scripts in this
 * peer's origin.
 */
function sendBare(reply: FastifyReply, type: string, value: string | Buffer): FastifyReply {
  reply.header('content-security-policy', "sandbox; default-src 'none'");
  return sendText(reply, type, value);
}
