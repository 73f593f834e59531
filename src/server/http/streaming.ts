import accepts from 'accepts';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { Readable } from 'node:stream';

export const NDJSON = 'application/x-ndjson';
const EVENTS = 'text/event-stream';

/** Whether somebody wants what goes on without an end as server-sent events, and not as NDJSON. */
export const areEventsWanted = ({ raw }: FastifyRequest): boolean =>
  accepts(raw).type([NDJSON, EVENTS]) === EVENTS;

/** Sends each text as it comes. */
export const sendLive = (
  reply: FastifyReply,
  areEvents: boolean,
  texts: AsyncIterable<string>,
): FastifyReply =>
  reply
    .header('content-type', areEvents ? EVENTS : NDJSON)
    .header('cache-control', 'no-store')
    // Proxies would collect it.
    .header('x-accel-buffering', 'no')
    .send(Readable.from(texts, { objectMode: false }));
