import accepts from 'accepts';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { Readable } from 'node:stream';
import { HTTP_STATUS } from '../../model/base/http-status.ts';
import { DEFAULT_BUCKET, MAX_SHORT_KEY_BYTES } from '../../model/base/ids.ts';
import { formatChange, toListedValue, renderLine } from '../../contract/value-codec.ts';
import type { OperationSpec } from '../../contract/operation.ts';
import { type FullCaller, findStart, openFeed, resolveStreamBucket } from '../../services/dispatcher.ts';
import {
  type RowChange,
  type FeedBatch,
  isPartialCursor,
  toFeedItems,
  type TopicMessage,
} from '../../contract/types/watch-and-topic-events.ts';
import { checkKeyPart, checkKey } from '../../contract/key-value-validation.ts';
import { type RequestParts, parseQuery } from './request.ts';
import { normalizeError, toHttpError } from './errors.ts';
import { readSessionHeader } from './session-header.ts';
import { createOverflowError, StreamBuffer } from '../../plumbing/async/stream-buffer.ts';
import { ERROR_STATUSES } from '../../model/base/error-table.ts';

export const NDJSON = 'application/x-ndjson';
const SSE = 'text/event-stream';

/** Whether the client prefers server-sent events to NDJSON. */
const wantsSse = ({ raw }: FastifyRequest): boolean => accepts(raw).type([NDJSON, SSE]) === SSE;

/** Streams each text to the client as soon as it is produced. */
const sendStream = (reply: FastifyReply, isSse: boolean, texts: AsyncIterable<string>): FastifyReply =>
  reply
    .header('content-type', isSse ? SSE : NDJSON)
    .header('cache-control', 'no-store')
    // Stop proxies from buffering the stream.
    .header('x-accel-buffering', 'no')
    .send(Readable.from(texts, { objectMode: false }));

/** `GET /changes`: the feed, as NDJSON or as server-sent events. */
export async function sendChanges(
  base: FullCaller,
  operation: OperationSpec,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<FastifyReply> {
  const isSse = wantsSse(request);
  const isReconnect = isSse && request.headers['last-event-id'] !== undefined;
  const texts = await openChanges(base, operation, request, reply).catch((thrown: unknown) => {
    const error = normalizeError(thrown);
    const isUnavailable = ERROR_STATUSES[error.code].httpStatus === HTTP_STATUS.serviceUnavailable;
    if (!isReconnect || !isUnavailable) throw thrown;
    // An `EventSource` gives up after an error status, but reconnects after a stream that ends.
    return Readable.from([`: ${error.code}\n\n`]);
  });
  return sendStream(reply, isSse, texts);
}

async function openChanges(
  base: FullCaller,
  operation: OperationSpec,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<AsyncIterable<string>> {
  const isSse = wantsSse(request);
  const { query, headers } = request as RequestParts;
  const { bucket: name = DEFAULT_BUCKET, prefix = '', since = 'now' } = parseQuery(operation, query);
  checkKeyPart(prefix, 'the prefix');
  const bucket = resolveStreamBucket(base, name, prefix);
  const controller = new AbortController();
  reply.raw.once('close', () => controller.abort());
  const session = readSessionHeader(request);
  const caller = {
    ...base,
    auth: request.server.getAuthContext(request),
    disconnectSignal: () => controller.signal,
  };
  // This call waits for the writes of the session.
  if (session !== undefined) await findStart(caller, { bucket, prefix }, 'now', session);
  await caller.services.watch.whenStartable(bucket, since, () => undefined);
  const openFrom = (start: string): AsyncIterable<FeedBatch> =>
    openFeed(caller, { bucket, prefix }, start, controller.signal);
  const lastEventId = headers['last-event-id'];
  const hasLastEventId = typeof lastEventId === 'string' && lastEventId !== '';
  const sseStart = hasLastEventId ? lastEventId : since;
  const text = isSse ? toServerSentEvents(openFrom, sseStart) : toNdjson(openFrom(since));
  // Read the first item now, so that an invalid request fails before the response starts.
  const first = await text.next();
  async function* all(): AsyncGenerator<string> {
    if (first.done !== true) yield first.value;
    yield* text;
  }
  return all();
}

async function* toNdjson(feed: AsyncIterable<FeedBatch>): AsyncGenerator<string> {
  let hasStarted = false;
  try {
    for await (const batch of feed) {
      const items = toFeedItems(batch, toItem);
      yield items.map((item) => `${renderLine(item)}\n`).join('');
      hasStarted = true;
    }
  } catch (thrown) {
    if (!hasStarted) throw thrown;
    // The HTTP status has already been sent, so report the error in the last line.
    yield `${renderError(thrown)}\n`;
  }
}

/** Instructs the client to discard its state and its cursor, because the feed restarts from the beginning. */
const RESET = 'event: reset\ndata: {}\nid: start\n\n';

/**
 * Formats the feed as server-sent events. A browser reconnects automatically with the last event id, but
 * gives up permanently after an error. So an expired cursor is not reported as an error. Instead, the feed
 * sends a `reset` event and restarts from the beginning.
 */
async function* toServerSentEvents(
  openFrom: (since: string) => AsyncIterable<FeedBatch>,
  since: string,
): AsyncGenerator<string> {
  let feed = openFrom(since);
  // Begin with a `reset` event, because the client may already have part of the data. That happens if the
  // client lost its connection before receiving an event id, and then reconnected with the cursor `start`
  // again.
  if (since === 'start') yield RESET;
  for (;;) {
    try {
      for await (const { rows, cursor, isUpToDate } of feed) {
        const data = rows.map((row) => `data: ${renderLine(toItem(row))}\n`);
        const id = isPartialCursor(cursor) ? '' : `id: ${cursor}\n`;
        if (rows.length > 0 || !isUpToDate) yield `${data.join('\n')}${id}\n`;
        if (isUpToDate) yield `event: up-to-date\ndata: {}\n${id}\n`;
      }
      return;
    } catch (thrown) {
      const error = normalizeError(thrown);
      if (error.code !== 'CURSOR_EXPIRED') throw error;
      feed = openFrom('start');
      yield RESET;
    }
  }
}

const toItem = (change: RowChange) => formatChange(change, (value) => toListedValue(value, {}));

function renderError(thrown: unknown): string {
  const error = normalizeError(thrown);
  return renderLine(toHttpError(error));
}

/** A heartbeat is an empty comment in server-sent events, and an empty line in NDJSON. */
const getHeartbeat = (isSse: boolean): string => (isSse ? ':\n\n' : '\n');

/**
 * Milliseconds between heartbeats. Heartbeats keep proxies from closing an idle stream, and reveal clients
 * that have disconnected.
 */
const HEARTBEAT_MS = 15_000;
/** The buffer limit per subscriber. */
const CAPACITY_MIB = 16;
/** Each subscriber may buffer this much. Further bytes count towards a limit that all HTTP clients share. */
const OWN_BUFFER_BYTES = 2 ** 20;

export const getTopicPattern = ({ params }: FastifyRequest): string =>
  (params as Readonly<Record<string, string>>)['*'] ?? '';

/** `GET /topics/{pattern}`: streams new messages as server-sent events or NDJSON. */
export function sendTopics(
  { services }: FullCaller,
  operation: OperationSpec,
  request: FastifyRequest,
  reply: FastifyReply,
): FastifyReply {
  const pattern = getTopicPattern(request);
  checkKey(pattern, MAX_SHORT_KEY_BYTES);
  // The query is parsed only to reject invalid parameters.
  parseQuery(operation, (request as RequestParts).query);
  const isSse = wantsSse(request);
  const { subjectGrants } = request.server.getAuthContext(request);
  const send = (text: string): void => {
    const sharedBytes = Math.max(0, texts.bytes - OWN_BUFFER_BYTES);
    if (request.server.inflightBytes.tryResize(reply.raw, sharedBytes)) {
      texts.push(text, text.length);
    } else {
      texts.fail(createOverflowError('the HTTP clients of this peer have too many unread bytes', undefined));
    }
  };
  const texts = new StreamBuffer<string>(
    (): (() => void) => {
      const onMessage = ({ topic, message, from }: TopicMessage): void => {
        const line = renderLine({ topic, ...formatMessage(message), from });
        send(isSse ? `data: ${line}\n\n` : `${line}\n`);
      };
      const stop = services.pubsub.subscribe(pattern, {
        onMessage,
        getReader: () => (subjectGrants ? undefined : texts),
        onGap: () => send(isSse ? 'event: gap\ndata: {}\n\n' : '{"gap":true}\n'),
        onEnd: (error) => texts.fail(error),
      });
      const heartbeat = setInterval(() => send(getHeartbeat(isSse)), HEARTBEAT_MS).unref();
      return () => {
        clearInterval(heartbeat);
        stop();
      };
    },
    { capacityMib: CAPACITY_MIB },
  );
  reply.raw.once('close', () => texts.end());
  return sendStream(reply, isSse, appendFailure(texts, isSse));
}

const formatMessage = (json: string): object => {
  const { value, ...rest } = toListedValue(json, {}) as { value?: unknown };
  return value === undefined ? rest : { message: value };
};

/**
 * Passes the stream through. An error is reported in the last line, because the HTTP status has already been
 * sent.
 */
async function* appendFailure(texts: AsyncIterable<string>, isSse: boolean): AsyncGenerator<string> {
  // The response headers are sent with the first bytes.
  yield getHeartbeat(isSse);
  try {
    yield* texts;
  } catch (thrown) {
    const line = renderError(thrown);
    yield isSse ? `event: failed\ndata: ${line}\n\n` : `${line}\n`;
  }
}
