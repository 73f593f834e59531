import { newId } from '../../../src/runtime/new-id.js';
import { openMemory } from '../../../src/storage/open-store.js';
import type { Problem } from '../run/part.js';
import { contentOf } from '../tools/store.js';
import { KEYS, keyOf, numberInText } from '../victim/protocol.js';
import { type Image, ImagePort, type Recording } from './image.js';

/** Of the numbered writes some take their key away. */
export const isDelete = (n: number): boolean => n % 7 === 3;

/** By key: the last write that must be there when the power fails at this moment. */
export function floorAt({ floor, events }: Recording, moment: number): ReadonlyMap<string, number> {
  const last = new Map(floor);
  for (const event of events.slice(0, moment)) if (event.kind === 'acked') last.set(keyOf(event.n), event.n);
  return last;
}

/** Opens an image as a start of a peer would. @returns what is wrong with it */
export async function judge(recording: Recording, image: Image): Promise<Problem[]> {
  const store = await openMemory(newId, new ImagePort(image.files));
  const { rows, covers } = contentOf(store);
  const begun = await store.begin();
  const isAside = (await begun.salvage()) !== undefined;
  await begun.close();
  const happened = recording.events.slice(0, image.moment);
  const acked = happened.flatMap((event) => (event.kind === 'acked' && event.version !== '' ? [event] : []));
  const uncovered = acked.filter(({ version }) => !covers('default', version));
  const texts = new Map(rows.map(({ key, text }) => [key, text]));
  const asked = happened.findLast((event) => event.kind === 'asked')?.n ?? recording.first - 1;
  const wrong = [...floorAt(recording, image.moment)].flatMap(([key, n]) => {
    const found = standingIn(texts.get(key), n, asked);
    return found === undefined ? [`${key}: not ${n} but ${String(texts.get(key)).slice(0, 12)}`] : [];
  });
  const foreign = rows.filter(({ text }) => text !== null && Number.isNaN(numberInText(text)));
  return [
    ...(isAside ? [{ kind: 'taken for damage', text: 'a new life of the store has begun' }] : []),
    ...problem('lost', [...uncovered.map(({ n }) => `write ${n}`), ...wrong]),
    ...problem(
      'from nowhere',
      foreign.map(({ key }) => key),
    ),
  ];
}

/** The number of the write that a key shows; `undefined` when none from `least` on can have left that. */
function standingIn(text: string | null | undefined, least: number, asked: number): number | undefined {
  if (typeof text === 'string') {
    const n = numberInText(text);
    return n >= least && !isDelete(n) ? n : undefined;
  }
  for (let n = least; n <= Math.max(asked, least); n += KEYS) if (isDelete(n)) return n;
  return undefined;
}

const problem = (kind: string, texts: readonly string[]): Problem[] =>
  texts.length === 0 ? [] : [{ kind, text: `${texts.length}: ${texts.slice(0, 3).join(', ')}` }];
