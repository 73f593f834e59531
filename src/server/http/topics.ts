import type { FastifyReply, FastifyRequest } from 'fastify';
import { listedValue, renderLine } from '../../contract/json-text.js';
import type { OperationSpec } from '../../contract/operation.js';
import type { Services } from '../../services/services.js';
import { checkKey } from '../../contract/values.js';
import { WatchStream } from '../../client/watch-stream.js';
import { type Asked, optionsOf } from './request.js';
import { errorOf, httpErrorOf } from './errors.js';
import { areEventsWanted, sendLive } from './streaming.js';

/** So often at least something is sent: proxies see life, and who is gone is found out, milliseconds. */
const QUIET_MS = 15_000;
/** What a slow reader may leave waiting: there may be many. */
const CAPACITY_MIB = 1;

export const patternOf = ({ params }: FastifyRequest): string =>
  (params as Readonly<Record<string, string>>)['*'] ?? '';

/** `GET /topics/{pattern}`: what is published from now on, as server-sent events or NDJSON. */
export function sendTopics(
  service: Services,
  operation: OperationSpec,
  request: FastifyRequest,
  reply: FastifyReply,
): FastifyReply {
  const pattern = patternOf(request);
  checkKey(pattern);
  optionsOf(operation, (request as Asked).query);
  const areEvents = areEventsWanted(request);
  const texts = new WatchStream<string>((push) => {
    const stop = service.pubsub.subscribe(pattern, ({ topic, message, from }) => {
      const line = renderLine({ topic, ...messageOf(message), from });
      push(areEvents ? `data: ${line}\n\n` : `${line}\n`, line.length);
    });
    const beat = setInterval(() => push(areEvents ? ':\n\n' : '\n', 1), QUIET_MS).unref();
    return () => {
      clearInterval(beat);
      stop();
    };
  }, CAPACITY_MIB);
  reply.raw.once('close', () => texts.end());
  return sendLive(reply, areEvents, withLastWord(texts, areEvents));
}

const messageOf = (json: string): object => {
  const { value, ...rest } = listedValue(json, {}) as { value?: unknown };
  return value === undefined ? rest : { message: value };
};

/** The status is long sent: the last line says why there is no other. */
async function* withLastWord(texts: AsyncIterable<string>, areEvents: boolean): AsyncGenerator<string> {
  yield areEvents ? ':\n\n' : '\n';
  try {
    yield* texts;
  } catch (thrown) {
    const line = renderLine(httpErrorOf(errorOf(thrown)));
    yield areEvents ? `event: failed\ndata: ${line}\n\n` : `${line}\n`;
  }
}
