import { randomUUID } from 'node:crypto';
import { existsSync, linkSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { closeMarkerFileName, segmentFileName } from '../../../src/storage/log/segments.js';
import { newestIn } from '../tools/segments.js';
import type { Expected } from './judge.js';
import type { Pack } from './pack.js';
import type { Filled, Opened, Shown } from './pack-protocol.js';
import { type Contents, contentsOf } from './scars.js';

/** The data of a cluster at rest, of which each case gets the very files: a store tells a copy by them. */
export class Template {
  /** Its own: peers of other templates may run on the ports that its stores remember. */
  readonly cluster: string;
  readonly expected: Expected;
  readonly #stores: readonly { readonly directory: string; readonly contents: Contents }[];

  private constructor(cluster: string, expected: Expected, directories: readonly string[]) {
    this.cluster = cluster;
    this.expected = expected;
    this.#stores = directories.map((directory) => ({ directory, contents: contentsOf(directory) }));
  }

  static async make(pack: Pack, count: number, folder: string, withinMs: number): Promise<Template> {
    const directories = Array.from({ length: count }, (_, n) => join(folder, String(n)));
    const cluster = randomUUID();
    const opened = await pack.ask<Opened>({ do: 'open', directories, cluster });
    if (opened.some((code) => code !== '')) throw new Error(`the template did not open: ${opened.join()}`);
    const filled = await pack.ask<Filled[]>({ do: 'fill' });
    if (!(await pack.ask<boolean>({ do: 'settle', ms: withinMs })))
      throw new Error('the template did not come to rest');
    const [shown] = await pack.ask<Shown[]>({ do: 'read', keys: filled.map(({ key }) => key) });
    const texts = (shown?.values ?? []).map((answer) => ('text' in answer ? answer.text : null));
    await pack.ask({ do: 'close' });
    return new Template(cluster, { filled, texts }, directories);
  }

  /** Puts the files into a folder, as they were. @returns the directories of the peers */
  layOut(folder: string): string[] {
    return this.#stores.map(({ directory, contents }, n) => {
      const to = join(folder, String(n));
      mkdirSync(to, { recursive: true });
      for (const [name, bytes] of contents) {
        writeFileSync(join(directory, name), bytes);
        linkSync(join(directory, name), join(to, name));
      }
      return to;
    });
  }
}

/** Makes the note of a store that was closed that of one which nobody has touched since: bits rot without changing a file's times. */
export function hideTouch(directory: string): void {
  const newest = newestIn(directory);
  const [log, closed] = [
    join(directory, segmentFileName(newest)),
    join(directory, closeMarkerFileName(newest)),
  ];
  if (!existsSync(closed)) return;
  const { ctimeNs } = statSync(log, { bigint: true });
  const text = readFileSync(closed, 'utf8');
  writeFileSync(closed, text.replace(/"changed":"\d+"/, `"changed":"${ctimeNs}"`));
}
