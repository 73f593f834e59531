import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Random } from '../../../src/model/base/random.js';
import {
  type CaseResult,
  type Context,
  numbered,
  type OpenPart,
  type Part,
  type Problem,
} from '../run/part.js';
import { copyStore } from '../tools/store.js';
import { judgeShown } from './judge.js';
import { Pack } from './pack.js';
import type { Opened, Shown } from './pack-protocol.js';
import { contentsOf, scarsOf } from './scars.js';
import { type Kind, KINDS, spoil } from './spoil.js';
import { hideTouch, Template } from './template.js';

const CHUNK = 20;
/** Peers serve again, and several are the same, within this time, milliseconds. */
const MENDED_MS = 10_000;
const LOOK_MS = 20;

/** Bits, blocks and files that go bad, before a start and while peers run. */
export const damage: Part = {
  name: 'damage',
  about:
    'Flipped bits, zeroed, random and swapped blocks, files cut, gone, doubled and swapped, under one peer and three: each serves again, has what a neighbour has or can be read, tells of it, and shows nothing that was not written',
  tools: [],
  count: 300,
  workers: 2,
  open: (context, count) => Promise.resolve(new Damage(context, count)),
};

/** Peers to strike, and their data. */
interface Field {
  readonly pack: Pack;
  readonly alone: Template;
  readonly three: Template;
}

/** What happens in one case. */
interface Scene {
  readonly pack: Pack;
  readonly template: Template;
  readonly directories: readonly string[];
  /** How many of the peers are struck, each somewhere else. */
  readonly struck: number;
  readonly kind: Kind;
  readonly random: Random;
  /** What was done to the files. */
  readonly what: string[];
  /** Keys of which no peer has the last record any more. */
  scars: ReadonlySet<string>;
  /** What is lost may be taken for a torn end of the log. */
  areSilent: boolean;
  /** Some peer has said that its store is damaged. */
  isTold: boolean;
}

class Damage implements OpenPart {
  readonly chunk = CHUNK;
  readonly cases: readonly string[];
  readonly #context: Context;
  readonly #idle: Field[] = [];
  #fields = 0;

  constructor(context: Context, count: number) {
    this.#context = context;
    this.cases = numbered(count);
  }

  async *run(ids: readonly string[]): AsyncIterable<CaseResult> {
    const field = this.#idle.pop() ?? (await this.#prepare());
    try {
      for (const id of ids) yield await this.#case(id, field);
    } finally {
      this.#idle.push(field);
    }
  }

  async #prepare(): Promise<Field> {
    const pack = new Pack();
    const folder = join(this.#context.folder, `template${++this.#fields}`);
    const alone = await Template.make(pack, 1, join(folder, 'alone'), MENDED_MS);
    return { pack, alone, three: await Template.make(pack, 3, join(folder, 'three'), MENDED_MS) };
  }

  async #case(id: string, { pack, alone, three }: Field): Promise<CaseResult> {
    const random = Random.fromNumber(this.#context.seed * 1_000_003 + Number(id));
    const isAlone = random.float() < 0.5;
    const struck = !isAlone && random.float() < 0.3 ? 3 : 1;
    const kind = random.pick(KINDS) ?? 'bit';
    const isRunning = random.float() < 0.5;
    const folder = join(this.#context.folder, id);
    const template = isAlone ? alone : three;
    const directories = template.layOut(folder);
    const scene: Scene = {
      ...{ pack, template, directories, struck, kind, random },
      what: [],
      scars: new Set<string>(),
      areSilent: false,
      isTold: false,
    };
    const who = isAlone ? 'alone' : struck === 1 ? 'one of three' : 'three of three';
    const group = `${kind}, ${who}, ${isRunning ? 'running' : 'at start'}`;
    try {
      const { outcome, problems } = await this.#play(id, scene, isRunning);
      const what = scene.what.join('; ');
      return {
        id,
        group,
        outcome,
        problems: problems.map((one) => ({ ...one, text: `${what}: ${one.text}` })),
      };
    } catch (error) {
      pack.end();
      const text = `${scene.what.join('; ')}: ${String(error)}`;
      return { id, group, outcome: 'broken', problems: [{ kind: 'broken', text }] };
    } finally {
      rmSync(folder, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 });
    }
  }

  async #play(
    id: string,
    scene: Scene,
    isRunning: boolean,
  ): Promise<{ outcome: string; problems: Problem[] }> {
    const { directories, random } = scene;
    // As a killed peer leaves it, as a closed one does, and as one that somebody has touched since.
    const isKilled = random.float() < 0.5;
    if (isKilled) for (const directory of directories) removeNotes(directory);
    else directories.forEach(hideTouch);
    if (!isRunning) strike(scene);
    if (!isRunning && random.float() < 0.5) directories.forEach(hideTouch);
    let result = await this.#live(id, scene, isRunning);
    // What nobody has noticed shows at the next start.
    if (isRunning && result.problems.length === 0) result = await this.#live(id, scene, false);
    return result;
  }

  async #live(
    id: string,
    scene: Scene,
    isStruck: boolean,
  ): Promise<{ outcome: string; problems: Problem[] }> {
    const { pack, directories, template } = scene;
    const from = pack.log.length;
    const opened = await pack.ask<Opened>({ do: 'open', directories, cluster: template.cluster });
    const refused = opened.flatMap((code, n) =>
      code === '' ? [] : [{ kind: 'not started', text: `p${n}: ${code}` }],
    );
    if (isStruck) strike(scene);
    const result = refused.length > 0 ? { outcome: 'refused', problems: refused } : await mended(scene, from);
    if (result.problems.length > 0) this.#keep(id, scene, pack.log.slice(from));
    await pack.ask({ do: 'close' });
    return result;
  }

  /** For whoever looks into it: the stores as they are now, and all that was logged. */
  #keep(id: string, { directories }: Scene, log: string): void {
    const path = join(this.#context.keep, `damage-${id}`);
    rmSync(path, { recursive: true, force: true });
    mkdirSync(path, { recursive: true });
    copyStore(dirname(directories[0] ?? ''), path);
    writeFileSync(join(path, 'log'), log);
  }

  close(): Promise<void> {
    for (const { pack } of this.#idle) pack.end();
    return Promise.resolve();
  }
}

function removeNotes(directory: string): void {
  for (const name of readdirSync(directory)) if (name.endsWith('.closed')) rmSync(join(directory, name));
}

function strike(scene: Scene): void {
  const { directories, struck, kind, random } = scene;
  const scars = directories.slice(0, struck).map((directory) => {
    const before = contentsOf(directory);
    scene.what.push(spoil(directory, kind, random));
    return scarsOf(before, contentsOf(directory));
  });
  scene.areSilent = scars.some(({ areSilent }) => areSilent);
  // What one neighbour still has, all must have.
  if (struck < directories.length) return;
  const { filled, texts } = scene.template.expected;
  const deleted = new Set(filled.filter((_, i) => texts[i] === null).map(({ key }) => key.join(' ')));
  const [first, ...others] = scars;
  scene.scars = new Set([
    ...[...(first?.keys ?? [])].filter((key) => others.every(({ keys }) => keys.has(key))),
    // When the lives of all stores end together, nobody remembers of whom the tombstones have been dropped.
    ...scars.flatMap(({ keys }) => [...keys].filter((key) => deleted.has(key))),
  ]);
}

/** Waits until all peers show what they must. @param from where the log of this life begins */
async function mended(scene: Scene, from: number): Promise<{ outcome: string; problems: Problem[] }> {
  const until = performance.now() + MENDED_MS;
  for (;;) {
    const result = await look(scene, from, until);
    if (result.problems.length === 0 || performance.now() > until) return result;
    await new Promise((resolve) => setTimeout(resolve, LOOK_MS));
  }
}

/** A life of a store has ended. */
const BEGINNINGS = ['"store-damaged"', '"disk-failed"'];

async function look(
  scene: Scene,
  from: number,
  until: number,
): Promise<{ outcome: string; problems: Problem[] }> {
  const { pack, template, scars, areSilent } = scene;
  const ms = Math.max(1, until - performance.now());
  const isSettled = await pack.ask<boolean>({ do: 'settle', ms });
  const keys = template.expected.filled.map(({ key }) => key);
  const log = pack.log.slice(from);
  const shown = await pack.ask<Shown[]>({ do: 'read', keys });
  const judged = shown.map((one) => judgeShown(template.expected, one, scars));
  const problems = judged.flatMap((one) => one.problems);
  const add = (kind: string, text: string): void => void problems.push({ kind, text });
  if (!isSettled) add('not settled', `not the same after ${MENDED_MS} ms`);
  const begun = Math.max(...BEGINNINGS.map((event) => log.lastIndexOf(event)));
  const isTold = begun >= 0;
  scene.isTold ||= isTold;
  const isChanged = judged.some((one) => one.isChanged);
  if (log.lastIndexOf('"store-salvaged"') < begun) add('not mended', 'nothing was put back');
  if (isTold && !shown.some(({ hasSalvaged }) => hasSalvaged)) add('untold', 'status says nothing of it');
  if (isChanged && !scene.isTold && !areSilent) add('untold', 'something is lost, and nobody says so');
  return { outcome: `${isChanged ? 'lost some' : 'whole'}${scene.isTold ? ', told' : ''}`, problems };
}
