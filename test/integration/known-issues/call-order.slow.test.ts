import { Peer } from '../../../src/index.js';
import { describeKnownIssue } from './known-issue.js';

const KEYS = ['a', 'b', 'c'];

describeKnownIssue(
  'the values of reads that were called before the deletes of their keys',
  KEYS,
  async () => {
    const peer = await Peer.open({ port: 0, storage: 'memory', log: { level: 'silent' } });
    try {
      await peer.setMany(KEYS.map((key) => [key, key]));
      const taken = await Promise.all(KEYS.map((key) => Promise.all([peer.get(key), peer.delete(key)])));
      return taken.map(([value]) => value);
    } finally {
      await peer.close();
    }
  },
);
