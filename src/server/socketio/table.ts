import { RumeurError } from '../../model/base/errors.js';
import { describe } from '../../contract/json.js';
import { bucketOf } from '../../services/kv/handlers.js';
import type { Caller, Handler, Operation } from '../../contract/operation.js';
import { OPERATIONS } from '../../services/operation-table.js';
import { didYouMean, quote } from '../../contract/suggest.js';
import { checkKey, checkKeyPart } from '../../contract/values.js';
import type { Watches } from './watches.js';

/** A client of the events: its watches live as long as its connection. */
export interface Client extends Caller {
  readonly watches: Watches;
}

type EventSpec = Omit<Operation<Client>, 'http'>;

const watch: Handler<Client> = ({ watches }, _args, options) => {
  const { prefix = '', raw = false, since } = options;
  checkKeyPart(prefix, 'the prefix');
  const bucket = bucketOf(options);
  const id =
    since === undefined ? watches.start(bucket, prefix, raw) : watches.follow(bucket, prefix, since, raw);
  return { value: { id } };
};

const subscribe: Handler<Client> = ({ watches }, [pattern], { raw = false }) => {
  checkKey(pattern);
  return { value: { id: watches.subscribe(pattern, raw) } };
};

const unwatch: Handler<Client> = ({ watches }, [id]) => {
  if (typeof id !== 'string')
    throw new RumeurError('ARGUMENT_INVALID', `an id is a string, not ${describe(id)}`);
  if (!watches.stop(id)) {
    const hint = 'watches end with unwatch, with WATCH_OVERFLOW, and with the connection that started them';
    throw new RumeurError('NOT_FOUND', `this connection has no watch or subscription ${quote(id)}`, { hint });
  }
  return { value: null };
};

/** What needs a connection. */
const CONNECTED = [
  {
    name: 'watch',
    args: [],
    options: ['bucket', 'prefix', 'raw', 'since'],
    about: 'tells each change from now on, or since a cursor, in events `change`, until the connection ends',
    access: 'read',
    touches: 'range',
    run: watch,
  },
  {
    name: 'subscribe',
    args: ['pattern'],
    options: ['raw'],
    about: 'tells what is published to the topics that a pattern means, in events `message`',
    access: 'read',
    touches: 'topics',
    run: subscribe,
  },
  {
    name: 'unsubscribe',
    args: ['id'],
    options: [],
    about: 'ends a subscription',
    access: 'read',
    touches: 'own',
    run: unwatch,
  },
  {
    name: 'unwatch',
    args: ['id'],
    options: [],
    about: 'ends a watch',
    access: 'read',
    touches: 'own',
    run: unwatch,
  },
] as const satisfies readonly EventSpec[];

export type ConnectedName = (typeof CONNECTED)[number]['name'];

/** Every event that clients may send. */
export const EVENTS: readonly EventSpec[] = [...OPERATIONS, ...CONNECTED];

const BY_NAME: ReadonlyMap<unknown, EventSpec> = new Map(EVENTS.map((spec) => [spec.name, spec]));
const NAMES: readonly string[] = EVENTS.map(({ name }) => name);

/** @throws `EVENT_UNKNOWN` */
export function findEvent(name: unknown): EventSpec {
  const spec = BY_NAME.get(name);
  if (spec !== undefined) return spec;
  const known = `the events are ${NAMES.join(', ')}`;
  if (typeof name !== 'string')
    throw new RumeurError('EVENT_UNKNOWN', 'an event has a name, a string', { hint: known });
  throw new RumeurError('EVENT_UNKNOWN', `there is no event ${quote(name)}`, {
    hint: didYouMean(name, NAMES, known),
  });
}
