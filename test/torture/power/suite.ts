import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { Random } from '../../../src/model/base/random.ts';
import {
  type CaseResult,
  type SuiteContext,
  numbered,
  SEEDS_PER_RUN,
  type OpenSuite,
  type Suite,
} from '../run/suite.ts';
import { useSmallSegments } from '../tools/small-segments.ts';
import { drawImage, type Recording, writeImage } from './image.ts';
import { checkImage } from './check-image.ts';
import { record } from './record.ts';

/** The number of disk images generated from one set of recordings. */
const CHUNK = 500;
/**
 * The number of control images, which come from a disk that ignores flushes. At least one of them must fail
 * the check.
 */
const CONTROL_IMAGES = 20;
/** Maximum number of failing images to save for debugging. */
const MAX_SAVED = 5;

/** Power losses, simulated from the recorded disk operations of a real store. */
export const power: Suite = {
  name: 'power',
  about:
    'Simulates a power loss at a random moment. Flushed data survives, while each unflushed block or directory entry may be lost. Every acknowledged write must survive, and no disk image may be reported as corrupt',
  tools: [],
  count: 2000,
  // Only one store can be recorded at a time.
  workers: 1,
  open: (context, count) => Promise.resolve(new PowerLossSuite(context, count)),
};

export class PowerLossSuite implements OpenSuite {
  readonly chunk = CHUNK + 1;
  readonly cases: readonly string[];
  readonly #context: SuiteContext;
  readonly #folder: string;
  readonly #bursts: readonly number[];
  #kept = 0;

  /** @param bursts number of write bursts in each recorded run */
  constructor(context: SuiteContext, count: number, bursts: readonly number[] = [40, 15, 15, 15]) {
    this.#context = context;
    this.#bursts = bursts;
    this.#folder = join(context.folder, 'power');
    this.cases = numbered(count).flatMap((id, i) => (i % CHUNK === 0 ? [`lying${id}`, id] : [id]));
  }

  async *run(ids: readonly string[]): AsyncIterable<CaseResult> {
    useSmallSegments();
    const seed = this.#context.seed * SEEDS_PER_RUN;
    try {
      const recordings = await record({
        folder: this.#folder,
        seed: seed + Number(ids.at(-1)),
        bursts: this.#bursts,
      });
      for (const id of ids) {
        if (id.startsWith('lying')) yield await runControl(id, recordings, Random.fromNumber(seed));
        else yield await this.#checkCase(id, recordings, Random.fromNumber(seed + Number(id)));
      }
    } finally {
      rmSync(this.#folder, { recursive: true, force: true });
    }
  }

  async #checkCase(id: string, recordings: readonly Recording[], random: Random): Promise<CaseResult> {
    const run = random.integer(0, recordings.length - 1);
    const recording = recordings[run] as Recording;
    const image = drawImage(recording, random);
    const problems = await checkImage(recording, image).catch((error: unknown) => [
      { kind: 'unopenable', text: String(error) },
    ]);
    if (problems.length > 0 && this.#kept < MAX_SAVED) {
      this.#kept++;
      writeImage(image.files, join(this.#context.keep, `power-${id}`));
    }
    const group = run === 0 ? 'first run' : 'run after a power loss';
    return { id, group, outcome: problems.length === 0 ? 'kept' : 'bad', problems };
  }

  close(): Promise<void> {
    return Promise.resolve();
  }
}

/** Runs the control case, which verifies that the image check detects a disk that ignores flushes. */
async function runControl(id: string, [first]: readonly Recording[], random: Random): Promise<CaseResult> {
  let caught = 0;
  for (let i = 0; first && i < CONTROL_IMAGES; i++) {
    const image = drawImage(first, random, { ignoresFlushes: true });
    const isCaught = await checkImage(first, image).then(
      (problems) => problems.length > 0,
      () => true,
    );
    if (isCaught) caught++;
  }
  const blind = { kind: 'blind', text: `none of ${CONTROL_IMAGES} images failed the check` };
  const group = `control with ignored flushes: failing images of ${CONTROL_IMAGES}`;
  return { id, group, outcome: `found ${caught}`, problems: caught > 0 ? [] : [blind] };
}
