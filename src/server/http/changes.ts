import type { FastifyReply, FastifyRequest } from 'fastify';
import { DEFAULT_BUCKET } from '../../model/base/ids.js';
import { formatChangeContent } from '../../services/watch/row-change.js';
import { listedValue, renderLine } from '../../contract/json-text.js';
import type { OperationSpec } from '../../contract/operation.js';
import type { Services } from '../../services/services.js';
import type { RowChange, Told } from '../../contract/types/events.js';
import { checkKeyPart } from '../../contract/values.js';
import { type Asked, optionsOf } from './request.js';
import { errorOf, httpErrorOf } from './errors.js';
import { areEventsWanted, sendLive } from './streaming.js';

/** `GET /changes`: the feed, as NDJSON or as server-sent events. */
export async function sendChanges(
  service: Services,
  operation: OperationSpec,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<FastifyReply> {
  const isEvents = areEventsWanted(request);
  const { query, headers } = request as Asked;
  const { bucket = DEFAULT_BUCKET, prefix = '', since = 'now' } = optionsOf(operation, query);
  checkKeyPart(prefix, 'the prefix');
  const ending = new AbortController();
  reply.raw.once('close', () => ending.abort());
  const from = (start: string): AsyncIterable<Told> =>
    service.watch.changes(bucket, prefix, start, ending.signal);
  const last = headers['last-event-id'];
  const text = isEvents
    ? eventsFrom(from, typeof last === 'string' && last !== '' ? last : since)
    : linesOf(from(since));
  // What is wrong with the question is told before anything is sent.
  const first = await text.next();
  async function* all(): AsyncGenerator<string> {
    if (first.done !== true) yield first.value;
    yield* text;
  }
  return sendLive(reply, isEvents, all());
}

async function* linesOf(feed: AsyncIterable<Told>): AsyncGenerator<string> {
  let hasBegun = false;
  try {
    for await (const { rows, cursor, isUpToDate } of feed) {
      const items = rows.map((row, i) => (i < rows.length - 1 ? shown(row) : { ...shown(row), cursor }));
      if (isUpToDate) items.push({ upToDate: true, cursor });
      yield items.map((item) => `${renderLine(item)}\n`).join('');
      hasBegun = true;
    }
  } catch (thrown) {
    if (!hasBegun) throw thrown;
    // The status is long sent: the last line says why there is no other.
    yield `${renderLine(httpErrorOf(errorOf(thrown)))}\n`;
  }
}

/** Forget what was read: everything follows. */
const RESET = 'event: reset\ndata: {}\n\n';

/** A browser asks again by itself with the last id that it got. An error would silence it for good: it is told to forget all, and goes on. */
async function* eventsFrom(
  from: (since: string) => AsyncIterable<Told>,
  since: string,
): AsyncGenerator<string> {
  let feed = from(since);
  // Who was cut off before the first id begins anew, perhaps with some of it.
  if (since === 'start') yield RESET;
  for (;;) {
    try {
      for await (const { rows, cursor, isUpToDate } of feed) {
        const data = rows.map((row) => `data: ${renderLine(shown(row))}\n`);
        if (isUpToDate) data.push('event: up-to-date\ndata: {}\n');
        yield `${data.join('\n')}id: ${cursor}\n\n`;
      }
      return;
    } catch (thrown) {
      const error = errorOf(thrown);
      if (error.code !== 'CURSOR_EXPIRED') throw error;
      feed = from('start');
      yield RESET;
    }
  }
}

const shown = ({ bucket, key, version, timestamp, ...content }: RowChange): object => ({
  bucket,
  key,
  ...formatChangeContent({ bucket, key, version, timestamp, ...content }, (value) => listedValue(value, {})),
  version,
  timestamp,
});
