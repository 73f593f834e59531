import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { Random } from '../../../src/model/base/random.js';
import { type CaseResult, type Context, numbered, type OpenPart, type Part } from '../run/part.js';
import { useSmallSegments } from '../tools/small-segments.js';
import { drawImage, type Recording, writeImage } from './image.js';
import { judge } from './judge.js';
import { record } from './record.js';

/** Images of the lives of one peer. */
const CHUNK = 500;
/** Images of a disk that lies about flushes, of which some must be found bad. */
const LYING = 20;
/** Kept at most, for people to look at. */
const KEPT = 5;

/** Power losses, rebuilt from what a store has done to its disk. */
export const power: Part = {
  name: 'power',
  about:
    'The power fails at any moment: what was flushed stands, of the rest any blocks and any names; every acknowledged write must be there, and nothing is taken for damage',
  tools: [],
  count: 2000,
  // One store is recorded at a time.
  workers: 1,
  open: (context, count) => Promise.resolve(new Power(context, count)),
};

export class Power implements OpenPart {
  readonly chunk = CHUNK + 1;
  readonly cases: readonly string[];
  readonly #context: Context;
  readonly #folder: string;
  readonly #waves: readonly number[];
  #kept = 0;

  /** @param waves of writes in each life that is recorded */
  constructor(context: Context, count: number, waves: readonly number[] = [40, 15, 15, 15]) {
    this.#context = context;
    this.#waves = waves;
    this.#folder = join(context.folder, 'power');
    this.cases = numbered(count).flatMap((id, i) => (i % CHUNK === 0 ? [`lying${id}`, id] : [id]));
  }

  async *run(ids: readonly string[]): AsyncIterable<CaseResult> {
    useSmallSegments();
    const seed = this.#context.seed * 1_000_003;
    try {
      const lives = await record({
        folder: this.#folder,
        seed: seed + Number(ids.at(-1)),
        waves: this.#waves,
      });
      for (const id of ids)
        yield await (id.startsWith('lying')
          ? lying(id, lives, Random.fromNumber(seed))
          : this.#judge(id, lives, Random.fromNumber(seed + Number(id))));
    } finally {
      rmSync(this.#folder, { recursive: true, force: true });
    }
  }

  async #judge(id: string, lives: readonly Recording[], random: Random): Promise<CaseResult> {
    const life = random.integer(0, lives.length - 1);
    const recording = lives[life] as Recording;
    const image = drawImage(recording, random);
    const problems = await judge(recording, image).catch((error: unknown) => [
      { kind: 'unopenable', text: String(error) },
    ]);
    if (problems.length > 0 && this.#kept++ < KEPT)
      writeImage(image.files, join(this.#context.keep, `power-${id}`));
    const group = life === 0 ? 'in a first life' : 'in a life after a loss of power';
    return { id, group, outcome: problems.length === 0 ? 'kept' : 'bad', problems };
  }

  close(): Promise<void> {
    return Promise.resolve();
  }
}

/** Shows that these images and this judgement can find what they look for. */
async function lying(id: string, [first]: readonly Recording[], random: Random): Promise<CaseResult> {
  let caught = 0;
  for (let i = 0; first && i < LYING; i++) {
    const problems = await judge(first, drawImage(first, random, false)).catch(() => [undefined]);
    if (problems.length > 0) caught++;
  }
  const blind = { kind: 'blind', text: `none of ${LYING} images was found bad` };
  const group = `control, a disk that lies: bad images of ${LYING}`;
  return { id, group, outcome: `found ${caught}`, problems: caught > 0 ? [] : [blind] };
}
