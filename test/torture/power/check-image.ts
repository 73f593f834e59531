import { newId } from '../../../src/runtime/new-id.ts';
import { openMemory } from '../../../src/storage/open-store.ts';
import type { Problem } from '../run/suite.ts';
import { readContent } from '../tools/store.ts';
import { KEYS, buildKey, parseStoredWriteNumber } from '../victim/protocol.ts';
import { type Image, ImageFileSystem, type Recording } from './image.ts';

/** Every seventh write is a delete. */
export const isDelete = (n: number): boolean => n % 7 === 3;

/**
 * Returns, for each key, the last write that must survive if power is lost after the first `moment` events.
 */
export function getDurableWrites(
  { durable, events }: Recording,
  moment: number,
): ReadonlyMap<string, number> {
  const last = new Map(durable);
  for (const event of events.slice(0, moment)) {
    if (event.kind === 'acked') last.set(buildKey(event.n), event.n);
  }
  return last;
}

/** Opens a disk image in the same way as a starting peer, and returns the problems found. */
export async function checkImage(recording: Recording, image: Image): Promise<Problem[]> {
  const store = await openMemory(newId, new ImageFileSystem(image.files));
  const { rows, covers } = readContent(store);
  const begun = await store.begin();
  const isQuarantined = (await begun.salvage()) !== undefined;
  await begun.close();
  const happened = recording.events.slice(0, image.moment);
  const acked = happened.flatMap((event) => (event.kind === 'acked' && event.version !== '' ? [event] : []));
  const uncovered = acked.filter(({ version }) => !covers('default', version));
  const texts = new Map(rows.map(({ key, text }) => [key, text]));
  const lastRequest = happened.findLast((event) => event.kind === 'requested');
  const requested = lastRequest?.n ?? recording.first - 1;
  const wrong = [...getDurableWrites(recording, image.moment)].flatMap(([key, n]) => {
    const found = identifyWrite(texts.get(key), n, requested);
    return found === undefined ? [`${key}: not ${n} but ${String(texts.get(key)).slice(0, 12)}`] : [];
  });
  const foreign = rows.filter(({ text }) => text !== null && Number.isNaN(parseStoredWriteNumber(text)));
  return [
    ...(isQuarantined ? [{ kind: 'false corruption', text: 'the store restarted empty' }] : []),
    ...problem('lost', [...uncovered.map(({ n }) => `write ${n}`), ...wrong]),
    ...problem(
      'invented value',
      foreign.map(({ key }) => key),
    ),
  ];
}

/**
 * Returns the number of the write that produced a key's stored text. Returns `undefined` if no write numbered
 * `min` or higher could have produced it.
 */
function identifyWrite(text: string | null | undefined, min: number, requested: number): number | undefined {
  if (typeof text === 'string') {
    const n = parseStoredWriteNumber(text);
    return n >= min && !isDelete(n) ? n : undefined;
  }
  for (let n = min; n <= Math.max(requested, min); n += KEYS) {
    if (isDelete(n)) return n;
  }
  return undefined;
}

const problem = (kind: string, texts: readonly string[]): Problem[] =>
  texts.length === 0 ? [] : [{ kind, text: `${texts.length}: ${texts.slice(0, 3).join(', ')}` }];
