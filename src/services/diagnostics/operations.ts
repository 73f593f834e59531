import { RumeurError } from '../../model/base/errors.js';
import { isDotText } from '../../model/vector/dot.js';
import type { Operation } from '../../contract/operation.js';
import type { PeerService } from '../service.js';
import { MAX_DELAY_MS, type Move } from '../../contract/types/demo-topology.js';
import type { Trace } from '../../contract/types/diagnostics.js';

/** @throws `ARGUMENT_INVALID`, `BUCKET_UNKNOWN`, `OVERLOADED` */
export function traceAt(service: PeerService, version: unknown, bucket = 'default'): Promise<Trace> {
  if (typeof version !== 'string' || !isDotText(version))
    throw new RumeurError('ARGUMENT_INVALID', 'invalid version id', {
      hint: 'name a write as set, entries or explain tell it',
    });
  service.policyOf(bucket);
  return service.overview.trace({ bucket, version });
}

/** @throws `ARGUMENT_INVALID` */
async function moveOf(given: unknown): Promise<Move> {
  const { move } = await import('../../contract/schemas/diagnostics.js');
  const { data } = move.safeParse(given);
  if (data) return data;
  throw new RumeurError('ARGUMENT_INVALID', 'that is no move', {
    hint: `do is cut, heal or slow, with links such as [["peer1", "peer2"]] or without, slow with delayMs up to ${MAX_DELAY_MS}; or stop, kill or start, with peer`,
  });
}

/** The rows of the table of operations that are about the whole cluster. */
export const SURVEY_OPERATIONS = [
  {
    name: 'survey',
    args: [],
    options: [],
    about: 'asks all peers how they are: their links, what they lack, their last writes',
    access: 'read',
    touches: 'everything',
    http: { method: 'GET', path: '/survey' },
    run: async ({ service }) => ({ value: await service.overview.survey() }),
  },
  {
    name: 'report',
    args: [],
    options: [],
    about: 'tells what this peer answers to a survey: so it is heard where no link leads to it',
    access: 'read',
    touches: 'everything',
    http: { method: 'GET', path: '/report' },
    run: ({ service }) => ({ value: JSON.parse(service.overview.report()) as unknown }),
  },
  {
    name: 'trace',
    args: ['version'],
    options: ['bucket'],
    about: 'tells who had a write after how many milliseconds, from whom, over how many hops',
    access: 'read',
    touches: 'everything',
    http: { method: 'GET', path: '/trace/{version}' },
    run: async ({ service }, [version], { bucket }) => ({ value: await traceAt(service, version, bucket) }),
  },
  {
    name: 'history',
    args: [],
    options: [],
    about: 'tells the last ten minutes of this peer: writes, delays, copies, lag, memory, disk',
    access: 'read',
    touches: 'cluster',
    http: { method: 'GET', path: '/history' },
    run: ({ service }) => ({ value: service.overview.history() }),
  },
  {
    name: 'play',
    args: ['move'],
    options: [],
    about: 'cuts, slows or heals links of a demo, or stops, kills or starts one of its peers',
    access: 'admin',
    touches: 'everything',
    http: { method: 'POST', path: '/play' },
    run: async ({ service }, [move]) => ({ value: await service.overview.play(await moveOf(move)) }),
  },
] as const satisfies readonly Operation[];
