import type { Database } from '../../../../src/index.ts';
import { findDifferences } from '../model.ts';
import type { Deployment, LiveBucket } from '../testbed/deployment.ts';
import { applyChange } from './readers.ts';
import type { ClusterWorkload } from './workload.ts';

const MAX_READ_MS = 20_000;

interface FeedPosition {
  cursor: string;
  readonly copy: Map<string, string>;
}

async function catchUp(db: Database, bucket: string, position: FeedPosition): Promise<void> {
  const signal = AbortSignal.timeout(MAX_READ_MS);
  if (position.cursor === 'start') position.copy.clear();
  for await (const item of db.changes({ bucket, since: position.cursor, signal })) {
    applyChange(position.copy, item);
    position.cursor = item.cursor ?? position.cursor;
    if (item.upToDate) return;
  }
}

/**
 * Resumes a feed of each bucket only at checkpoints, and through each client in turn. Unlike a live reader, it
 * needs the deletes and expiries whose tombstones the peers have collected in between.
 */
export function createIntermittentFeeds(deployment: Deployment): ClusterWorkload {
  const positions = new Map<LiveBucket, FeedPosition>();
  return {
    async findViolations(contents) {
      const { library } = deployment.clients;
      const client = library[deployment.recorder.steps % library.length];
      if (!client) return [];
      const violations: string[] = [];
      for (const bucket of deployment.buckets) {
        const position = positions.get(bucket) ?? { cursor: 'start', copy: new Map<string, string>() };
        positions.set(bucket, position);
        await catchUp(client.db, bucket.name, position);
        for (const text of findDifferences(position.copy, contents.get(bucket.name) ?? new Map())) {
          violations.push(`wrong copy: intermittent feed ${client.name} ${bucket.name} ${text}`);
        }
      }
      return violations;
    },
    stop() {
      positions.clear();
      return Promise.resolve();
    },
  };
}
