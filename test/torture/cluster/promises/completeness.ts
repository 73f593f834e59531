/** A peer knows what it lacks: "Know what is missing" in docs/guides/monitoring.md. */
import assert from 'node:assert/strict';
import type { Status } from '../../../../src/index.ts';
import { checkAtEachSite, type FaultCheck, type Site, type Split } from './split.ts';

export function checkCompleteness(split: Split): FaultCheck {
  let faultAt = Infinity;
  async function test({ peer, group }: Site): Promise<void> {
    const neighbours = split.running.filter((site) => group.includes(site.peer.name));
    const reached = new Set(neighbours.flatMap((site) => site.group));
    const lost = split.deployment.permanentPeers.filter(({ name }) => !reached.has(name));
    const { peers } = await peer.admin.send<Status>('GET', '/status');
    for (const { name } of lost) {
      const rows = peers.filter((row) => row.name === name);
      assert.ok(rows.length > 0, `${name} is not listed`);
      for (const { completeUpTo } of rows) {
        assert.ok((completeUpTo ?? 0) <= faultAt, `the time of ${name} has advanced during the fault`);
      }
    }
  }
  return {
    atOnce() {
      faultAt = Date.now();
      return Promise.resolve();
    },
    afterFailover: () =>
      checkAtEachSite(split, 'a lost member is listed, with a time before the fault', test),
  };
}
