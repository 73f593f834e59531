import { Peer } from '../../../src/index.js';
import { describeKnownIssue } from './known-issue.js';

const TTL_MS = 10;

describeKnownIssue(
  'the copy of a feed that reads a value while the time steps back by 1 ms',
  [],
  async () => {
    let now = Date.now();
    const peer = await Peer.open(
      { port: 0, storage: 'memory', log: { level: 'silent' } },
      { clock: () => now },
    );
    try {
      const watch = peer.watch();
      await peer.set('early', 1, { ttlMs: TTL_MS });
      await peer.set('late', 1, { ttlMs: 2 * TTL_MS });
      now += TTL_MS;
      for await (const change of watch) {
        if ('deleted' in change) break;
      }
      now -= 1;
      const copy = new Set<string>();
      for await (const item of peer.changes({ since: 'start' })) {
        if (!('key' in item)) {
          now += 2 * TTL_MS;
        } else if ('deleted' in item) {
          copy.delete(item.key);
          if (item.key === 'late') break;
        } else {
          copy.add(item.key);
        }
      }
      return [...copy];
    } finally {
      await peer.close();
    }
  },
);
