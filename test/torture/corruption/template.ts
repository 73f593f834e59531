import { randomUUID } from 'node:crypto';
import { existsSync, linkSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { closeMarkerFileName, segmentFileName } from '../../../src/storage/log/segment-frame-source.ts';
import { findNewestSegment } from '../tools/segments.ts';
import type { Expected } from './check-data.ts';
import type { PeerGroup } from './peer-group.ts';
import type { TemplateKey, OpenResults, PeerData } from './peer-group-protocol.ts';
import { type StoreFiles, readStoreFiles } from './expected-loss.ts';

/**
 * The stores of an idle cluster, from which every test case starts. Each case gets hard links to the files
 * instead of copies. Copies would have different inodes, which the store would detect.
 */
export class Template {
  /**
   * A unique cluster name. The stores remember peer addresses, and the peers of another template may reuse
   * those ports. The unique name prevents the two clusters from connecting.
   */
  readonly cluster: string;
  readonly expected: Expected;
  readonly #stores: readonly { readonly directory: string; readonly contents: StoreFiles }[];

  private constructor(cluster: string, expected: Expected, directories: readonly string[]) {
    this.cluster = cluster;
    this.expected = expected;
    this.#stores = directories.map((directory) => ({ directory, contents: readStoreFiles(directory) }));
  }

  static async make(peers: PeerGroup, count: number, folder: string, withinMs: number): Promise<Template> {
    const directories = Array.from({ length: count }, (_, n) => join(folder, String(n)));
    const cluster = randomUUID();
    const opened = await peers.send<OpenResults>({ do: 'open', directories, cluster });
    if (opened.some((code) => code !== '')) throw new Error(`the template did not open: ${opened.join()}`);
    const filled = await peers.send<TemplateKey[]>({ do: 'fill' });
    if (!(await peers.send<boolean>({ do: 'settle', ms: withinMs }))) {
      throw new Error('the template cluster did not converge');
    }
    const [shown] = await peers.send<PeerData[]>({ do: 'read', keys: filled.map(({ key }) => key) });
    const texts = (shown?.values ?? []).map((result) => ('text' in result ? result.text : null));
    await peers.send({ do: 'close' });
    return new Template(cluster, { filled, texts }, directories);
  }

  /** Restores the original files into `folder`. Returns the peers' data directories. */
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

/**
 * Updates the ctime recorded in the close marker, so that the store looks unmodified. This imitates real bit
 * rot, which does not change a file's ctime.
 */
export function hideModification(directory: string): void {
  const newest = findNewestSegment(directory);
  const log = join(directory, segmentFileName(newest));
  const closed = join(directory, closeMarkerFileName(newest));
  if (!existsSync(closed)) return;
  const { ctimeNs } = statSync(log, { bigint: true });
  const text = readFileSync(closed, 'utf8');
  writeFileSync(closed, text.replace(/"changed":"\d+"/, `"changed":"${ctimeNs}"`));
}
